//! A streaming JSON writer for response bodies.

use crate::remoting::protocol::JsonStyle;
use crate::remoting::wire::json::{self, Charset};
use bytes::{Bytes, BytesMut};

/// Builds a body in one [`JsonStyle`], inserting commas between keys and between elements automatically.
pub(crate) struct Writer {
    out: BytesMut,
    style: JsonStyle,
    charset: Charset,
}

impl Writer {
    pub(super) fn new(style: JsonStyle, capacity_bytes: usize) -> Self {
        let charset = match style {
            JsonStyle::Standard => Charset::Ascii,
            JsonStyle::Old => Charset::Utf8,
        };
        Self { out: BytesMut::with_capacity(capacity_bytes), style, charset }
    }

    pub(super) fn finish(self) -> Bytes {
        self.out.freeze()
    }

    /// Writes an object whose contents are written by `fields`.
    pub(super) fn object(&mut self, fields: impl FnOnce(&mut Self)) {
        self.out.extend_from_slice(b"{");
        fields(self);
        self.out.extend_from_slice(b"}");
    }

    /// Writes an array whose contents are written by `elements`.
    pub(super) fn array(&mut self, elements: impl FnOnce(&mut Self)) {
        self.out.extend_from_slice(b"[");
        elements(self);
        self.out.extend_from_slice(b"]");
    }

    /// Writes an array, calling `element` for each item.
    pub(super) fn list<I: IntoIterator>(&mut self, items: I, mut element: impl FnMut(&mut Self, I::Item)) {
        self.array(|w| items.into_iter().for_each(|item| element(w.element(), item)));
    }

    /// Starts an array element.
    pub(super) fn element(&mut self) -> &mut Self {
        self.separate();
        self
    }

    /// Appends any number of elements or fields that another writer encoded.
    #[inline]
    pub(super) fn encoded_items(&mut self, items: &[u8]) {
        if !items.is_empty() {
            self.separate();
            self.out.extend_from_slice(items);
        }
    }

    /// Writes a constant key that needs no escaping.
    pub(super) fn key(&mut self, key: &str) -> &mut Self {
        self.separate();
        self.out.extend_from_slice(b"\"");
        self.out.extend_from_slice(key.as_bytes());
        self.out.extend_from_slice(b"\":");
        self
    }

    /// Writes an arbitrary key, escaping it as needed.
    pub(super) fn text_key(&mut self, key: &str) -> &mut Self {
        self.separate();
        self.text(key);
        self.out.extend_from_slice(b":");
        self
    }

    /// Writes an integer key, quoted or not depending on the style.
    pub(super) fn int_key(&mut self, key: i64) -> &mut Self {
        self.separate();
        let quote: &[u8] = match self.style {
            JsonStyle::Standard => b"\"",
            JsonStyle::Old => b"",
        };
        self.out.extend_from_slice(quote);
        json::put_int(key, &mut self.out);
        self.out.extend_from_slice(quote);
        self.out.extend_from_slice(b":");
        self
    }

    pub(super) fn text(&mut self, text: &str) {
        json::put_text(text, self.charset, &mut self.out);
    }

    pub(super) fn int(&mut self, number: impl Into<i64>) {
        json::put_int(number.into(), &mut self.out);
    }

    pub(super) fn boolean(&mut self, value: bool) {
        self.out.extend_from_slice(if value { b"true" } else { b"false" });
    }

    /// Writes a comma, unless this is the first key or element of its container.
    fn separate(&mut self) {
        if !matches!(self.out.last(), None | Some(b'{' | b'[')) {
            self.out.extend_from_slice(b",");
        }
    }
}
