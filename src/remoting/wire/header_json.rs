//! Encodes and decodes JSON headers.

use super::json::{Event, Reader};
use super::{ExtFields, Head, Language, RemotingCommand, Serialization, json};
use bytes::{Bytes, BytesMut};
use std::borrow::Cow;

/// Decodes a header as leniently as Java does. Fields may come in any order, unknown fields are skipped,
/// numbers may be quoted, field values may be numbers or booleans, and anything may be null.
///
/// # Errors
/// The header is not a JSON object, or contains an invalid number.
pub(super) fn decode(header: &[u8]) -> Result<RemotingCommand, &'static str> {
    // Validation is much faster than lossy conversion, and nearly every header is valid.
    let text = match std::str::from_utf8(header) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => String::from_utf8_lossy(header),
    };
    let mut reader = Reader::new(&text);
    let mut command = RemotingCommand {
        code: 0,
        language: Language::JAVA,
        version: 0,
        opaque: 0,
        flag: 0,
        remark: None,
        ext: None,
        body: Bytes::new(),
        serialization: Serialization::Json,
    };
    if reader.value()? != Event::Object {
        return Err("not an object");
    }
    while let Some(key) = reader.key()? {
        match &*key {
            "code" => command.code = reader.int()?.unwrap_or_default(),
            "flag" => command.flag = reader.int()?.unwrap_or_default(),
            "opaque" => command.opaque = reader.int()?.unwrap_or_default(),
            "version" => command.version = reader.int()?.unwrap_or_default(),
            "language" => {
                if let Some(name) = reader.text()? {
                    command.language = Language::parse(&name);
                }
            }
            "remark" => command.remark = reader.text()?.map(Cow::into_owned),
            "extFields" => command.ext = ext_fields(&mut reader, header.len())?,
            _ => reader.skip()?,
        }
    }
    reader.end()?;
    Ok(command)
}

fn ext_fields(reader: &mut Reader<'_>, header_bytes: usize) -> Result<Option<ExtFields>, &'static str> {
    match reader.value()? {
        Event::Object => {}
        Event::Null => return Ok(None),
        _ => return Err("extFields is not an object"),
    }
    // Avoid reallocating: unescaping never lengthens a string, and a registration has nine fields.
    let mut ext = ExtFields::with_capacity(header_bytes, 12);
    while let Some(key) = reader.key()? {
        ext.push(&key, reader.text()?.as_deref());
    }
    Ok(Some(ext))
}

/// Appends a header, with keys in Java's order and nulls omitted.
pub(super) fn encode(head: &Head<'_>, out: &mut BytesMut) {
    out.extend_from_slice(b"{\"code\":");
    json::put_int(head.code.into(), out);
    if let Some(ext) = head.ext {
        out.extend_from_slice(b",\"extFields\":{");
        let mut first = true;
        for (key, value) in ext.iter() {
            let Some(value) = value else { continue };
            if !first {
                out.extend_from_slice(b",");
            }
            first = false;
            json::put_text(key, json::Charset::Utf8, out);
            out.extend_from_slice(b":");
            json::put_text(value, json::Charset::Utf8, out);
        }
        out.extend_from_slice(b"}");
    }
    out.extend_from_slice(b",\"flag\":");
    json::put_int(head.flag.into(), out);
    out.extend_from_slice(b",\"language\":\"");
    out.extend_from_slice(head.language.name().as_bytes());
    out.extend_from_slice(b"\",\"opaque\":");
    json::put_int(head.opaque.into(), out);
    if let Some(remark) = head.remark {
        out.extend_from_slice(b",\"remark\":");
        json::put_text(remark, json::Charset::Utf8, out);
    }
    out.extend_from_slice(b",\"serializeTypeCurrentRPC\":\"JSON\",\"version\":");
    json::put_int(head.version.into(), out);
    out.extend_from_slice(b"}");
}

#[cfg(test)]
mod tests;
