//! Recognizes a request that differs from an earlier one only in its opaque and one field value, without
//! decoding it.

use super::json::compact;
use super::{Serialization, header_json};

/// Size of the length field, serialization byte and header length.
const BEFORE_HEADER_BYTES: usize = 8;
/// The largest header that is remembered. Each connection remembers one.
const HEADER_BYTES_MAX: usize = 512;

/// The JSON header of a bodiless frame, with two holes for the values that vary.
#[derive(Debug)]
pub struct Template {
    /// Each hole with the bytes before it.
    holes: [(Box<[u8]>, Hole); 2],
    end: Box<[u8]>,
}

#[derive(Debug, Clone, Copy)]
enum Hole {
    Opaque,
    /// The field's value, including its quotes.
    Value,
}

/// The values from a frame that fill the holes of a [`Template`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Filled<'a> {
    /// The request's opaque.
    pub opaque: i32,
    /// The value of the field.
    pub value: &'a str,
}

impl Template {
    /// Builds a template from a complete frame, with holes for its opaque and the field `key`. Returns `None`
    /// unless both are written without whitespace or escapes.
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
        // Verify that the decoder reads both values from the holes, since a key may be repeated or appear in
        // another object or inside a string. A constant elsewhere could match one test value, but not two.
        (template.decodes_to(1, key, "a") && template.decodes_to(2, key, "b")).then_some(template)
    }

    /// Extracts the values in the holes of a complete frame, if all of its other bytes match the template.
    #[must_use]
    pub fn read<'a>(&self, frame: &'a [u8]) -> Option<Filled<'a>> {
        let mut rest = json_header(frame)?;
        let mut filled = Filled::default();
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

    /// Returns whether the decoder reads back the values placed in the holes.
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

/// Returns the header of a complete frame, if it is JSON and the frame has no body.
fn json_header(frame: &[u8]) -> Option<&[u8]> {
    let (&[.., serialization, high, middle, low], header) =
        frame.split_first_chunk::<BEFORE_HEADER_BYTES>()?;
    let length = u32::from_be_bytes([0, high, middle, low]) as usize;
    (serialization == Serialization::Json.byte() && length == header.len()).then_some(header)
}

#[cfg(test)]
pub(super) mod tests;
