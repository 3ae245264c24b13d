//! The `extFields` of a header: a small ordered map from strings to nullable strings.

/// Fields in header order. All keys and values are concatenated in one allocation.
#[derive(Debug, Clone, Default)]
pub struct ExtFields {
    text: String,
    fields: Vec<Field>,
}

/// The end offsets of a field's key and value. A field starts where the previous one ends.
#[derive(Debug, Clone, Copy)]
struct Field {
    key_end: u32,
    /// `None` for a null value, which occupies no text.
    value_end: Option<u32>,
}

impl Field {
    fn end(self) -> u32 {
        self.value_end.unwrap_or(self.key_end)
    }
}

impl ExtFields {
    /// Creates an empty map with the given capacity for text and for fields.
    #[must_use]
    pub fn with_capacity(text_bytes: usize, fields: usize) -> Self {
        Self { text: String::with_capacity(text_bytes), fields: Vec::with_capacity(fields) }
    }

    /// Adds a field. If a key is repeated, the last value wins, as in a Java map. A field past 4 GiB of text
    /// would be dropped, but frames are far smaller.
    pub fn push(&mut self, key: &str, value: Option<&str>) {
        let key_end = self.text.len() + key.len();
        let end = key_end + value.map_or(0, str::len);
        let (Ok(key_end), Ok(end)) = (u32::try_from(key_end), u32::try_from(end)) else { return };
        self.text.push_str(key);
        self.text.push_str(value.unwrap_or_default());
        self.fields.push(Field { key_end, value_end: value.map(|_| end) });
    }

    /// Returns a field's value, or `None` if it is missing or null.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        let text = self.text.as_bytes();
        let mut start = 0usize;
        let mut found = None;
        for field in &self.fields {
            let key_end = field.key_end as usize;
            if key_end - start == key.len() && text.get(start..key_end) == Some(key.as_bytes()) {
                found = field.value_end.map(|end| (key_end, end as usize));
            }
            start = field.end() as usize;
        }
        found.and_then(|(from, to)| self.text.get(from..to))
    }

    /// Iterates over all fields in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        let mut start = 0usize;
        self.fields.iter().map(move |field| {
            let key_end = field.key_end as usize;
            let key = self.text.get(start..key_end).unwrap_or_default();
            let value = field.value_end.map(|end| self.text.get(key_end..end as usize).unwrap_or_default());
            start = field.end() as usize;
            (key, value)
        })
    }

    /// Returns the number of fields.
    #[must_use]
    pub fn len(&self) -> usize {
        self.fields.len()
    }

    /// Returns the total length of all keys and values in bytes.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        self.text.len()
    }

    /// Returns whether there are no fields.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }
}

impl PartialEq for ExtFields {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for ExtFields {}

impl<'a> FromIterator<(&'a str, Option<&'a str>)> for ExtFields {
    fn from_iter<I: IntoIterator<Item = (&'a str, Option<&'a str>)>>(fields: I) -> Self {
        let mut ext = Self::default();
        for (key, value) in fields {
            ext.push(key, value);
        }
        ext
    }
}

#[cfg(test)]
mod tests;
