//! Recognises a request that differs from an earlier one only in its opaque and the value of one field, without decoding it.

use super::json::compact;
use super::{Serialization, header_json};

/// Length field, serialization and header length.
const BEFORE_HEADER_BYTES: usize = 8;
/// Largest header that is remembered, bytes: each connection remembers one.
const HEADER_BYTES_MAX: usize = 512;

/// A JSON header with two holes, of a frame without a body.
#[derive(Debug)]
pub struct Template {
    /// Each hole with the bytes before it.
    holes: [(Box<[u8]>, Hole); 2],
    end: Box<[u8]>,
}

#[derive(Debug, Clone, Copy)]
enum Hole {
    Opaque,
    /// With its quotes.
    Value,
}

/// What a frame has in the holes of a [`Template`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Filled<'a> {
    /// Its opaque.
    pub opaque: i32,
    /// The value of the field.
    pub value: &'a str,
}

impl Template {
    /// The template of a whole frame, with holes for its opaque and the field `key`. `None` unless both are written
    /// without white space and escapes.
    #[must_use]
    pub fn of(frame: &[u8], key: &str) -> Option<Self> {
        let header = json_header(frame).filter(|header| header.len() <= HEADER_BYTES_MAX)?;
        let behind = |key: &str| {
            let key = format!("\"{key}\":");
            Some(header.windows(key.len()).position(|bytes| bytes == key.as_bytes())? + key.len())
        };
        let (opaque, value) = (behind("opaque")?, behind(key)?);
        let mut holes = [
            (opaque, opaque + compact::number(header.get(opaque..)?)?.1, Hole::Opaque),
            (value, value + compact::text(header.get(value..)?)? + 2, Hole::Value),
        ];
        holes.sort_by_key(|(start, ..)| *start);
        let [(start, between, first), (next, end, second)] = holes;
        let template = Self {
            holes: [(header.get(..start)?.into(), first), (header.get(between..next)?.into(), second)],
            end: header.get(end..)?.into(),
        };
        // To ensure correctness, the decoder must read both from the holes: a key may stand twice in a header, or in another
        // object, or in a text. A constant elsewhere could equal one filling, but not two.
        (template.decodes_to(1, key, "a") && template.decodes_to(2, key, "b")).then_some(template)
    }

    /// What a whole frame has in the holes, if all its other bytes are those of the template.
    #[must_use]
    pub fn read<'a>(&self, frame: &'a [u8]) -> Option<Filled<'a>> {
        let (mut rest, mut filled) = (json_header(frame)?, Filled::default());
        for (before, hole) in &self.holes {
            rest = rest.strip_prefix(&**before)?;
            let length = match hole {
                Hole::Opaque => {
                    let (opaque, length) = compact::number(rest)?;
                    filled.opaque = opaque.try_into().ok()?;
                    length
                }
                Hole::Value => {
                    let length = compact::text(rest)?;
                    filled.value = str::from_utf8(rest.get(1..=length)?).ok()?;
                    length + 2
                }
            };
            rest = rest.get(length..)?;
        }
        (*rest == *self.end).then_some(filled)
    }

    /// Whether the decoder finds what is put into the holes.
    fn decodes_to(&self, opaque: i32, key: &str, value: &str) -> bool {
        let mut header = Vec::new();
        for (before, hole) in &self.holes {
            let filling = match hole {
                Hole::Opaque => opaque.to_string(),
                Hole::Value => format!("\"{value}\""),
            };
            header.extend([before, filling.as_bytes()].concat());
        }
        header.extend_from_slice(&self.end);
        header_json::decode(&header)
            .is_ok_and(|other| other.opaque == opaque && other.field(key) == Some(value))
    }
}

/// The header of a whole frame that has a JSON header and no body.
fn json_header(frame: &[u8]) -> Option<&[u8]> {
    let (&[.., serialization, high, middle, low], header) =
        frame.split_first_chunk::<BEFORE_HEADER_BYTES>()?;
    let length = u32::from_be_bytes([0, high, middle, low]) as usize;
    (serialization == Serialization::Json.byte() && length == header.len()).then_some(header)
}

#[cfg(test)]
pub(super) mod tests;
