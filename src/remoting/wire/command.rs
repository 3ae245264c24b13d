//! The decoded form of a request or response frame.

use super::ExtFields;
use bytes::Bytes;
use std::fmt;

/// How a header is serialized.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Serialization {
    /// JSON text, which is Java's default.
    #[default]
    Json,
    /// RocketMQ's binary header.
    RocketMq,
}

impl Serialization {
    /// Returns the byte that identifies this serialization in a frame.
    #[must_use]
    pub const fn byte(self) -> u8 {
        match self {
            Self::Json => 0,
            Self::RocketMq => 1,
        }
    }

    /// Returns the serialization that this byte identifies.
    #[must_use]
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Json),
            1 => Some(Self::RocketMq),
            _ => None,
        }
    }
}

impl fmt::Display for Serialization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Json => "JSON",
            Self::RocketMq => "ROCKETMQ",
        })
    }
}

/// A peer's implementation language, as RocketMQ numbers it. Unknown numbers are accepted, because the
/// language is only displayed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Language(pub u8);

/// Language names, indexed by number.
const LANGUAGES: [&str; 14] = [
    "JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG", "RUBY", "OTHER", "HTTP", "GO", "PHP", "OMS",
    "RUST", "NODE_JS",
];

impl Language {
    /// The language in our responses.
    pub const JAVA: Self = Self(0);
    /// Any language without a number.
    pub const OTHER: Self = Self(7);
    /// The language in our own clients' requests.
    pub const RUST: Self = Self(12);

    /// Returns the language's name, or `OTHER` for an unknown number.
    #[must_use]
    pub fn name(self) -> &'static str {
        LANGUAGES.get(usize::from(self.0)).copied().unwrap_or("OTHER")
    }

    /// Parses a case-insensitive name or a number. Returns [`Language::OTHER`] for anything else.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let by_name = LANGUAGES
            .iter()
            .position(|known| known.eq_ignore_ascii_case(text))
            .and_then(|n| u8::try_from(n).ok());
        by_name.or_else(|| text.parse().ok()).map_or(Self::OTHER, Self)
    }
}

/// Returns the release that a [version number](RemotingCommand::version) stands for, or `None` for 0.
///
/// From 4.0.0 to 5.9.9, RocketMQ reserves ten minor releases with ten patches each, and a snapshot before each patch.
pub(crate) fn release_name(version: i32) -> Option<String> {
    const FIRST: i32 = 212;
    match version.saturating_sub(FIRST) {
        n @ 0..400 => {
            let suffix = if n % 2 == 0 { "-SNAPSHOT" } else { "" };
            Some(format!("{}.{}.{}{suffix}", 4 + n / 200, n / 20 % 10, n / 2 % 10))
        }
        _ => (version != 0).then(|| format!("#{version}")),
    }
}

/// The bit of [`RemotingCommand::flag`] that marks a response.
pub const FLAG_RESPONSE: i32 = 1;
/// The bit of [`RemotingCommand::flag`] that marks a oneway request, which expects no response.
pub const FLAG_ONEWAY: i32 = 1 << 1;

/// A request or a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemotingCommand {
    /// Request code, or the result code of a response.
    pub code: i32,
    /// The sender's language.
    pub language: Language,
    /// The sender's version number, or 0 if it sent none.
    pub version: i32,
    /// Correlates a response with its request.
    pub opaque: i32,
    /// Bit 0: response. Bit 1: oneway.
    pub flag: i32,
    /// A message that accompanies the code.
    pub remark: Option<String>,
    /// The header's `extFields`, or `None` if it has no such object.
    pub ext: Option<ExtFields>,
    /// The bytes after the header, or empty if there is no body.
    pub body: Bytes,
    /// The header's serialization.
    pub serialization: Serialization,
}

impl RemotingCommand {
    /// Creates a request, as sent by our CLI commands, notices and load generator.
    #[must_use]
    pub fn request(code: i32, opaque: i32) -> Self {
        Self {
            code,
            language: Language::JAVA,
            version: super::OUR_VERSION,
            opaque,
            flag: 0,
            remark: None,
            ext: None,
            body: Bytes::new(),
            serialization: Serialization::Json,
        }
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, key: &str, value: &str) -> Self {
        self.ext.get_or_insert_default().push(key, Some(value));
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn with_body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Marks the request as oneway.
    #[must_use]
    pub fn oneway(mut self) -> Self {
        self.flag |= FLAG_ONEWAY;
        self
    }

    /// Returns whether this is a response. A server ignores responses.
    #[must_use]
    pub fn is_response(&self) -> bool {
        self.flag & FLAG_RESPONSE != 0
    }

    /// Returns whether the sender expects no response. None is sent, even on failure.
    #[must_use]
    pub fn is_oneway(&self) -> bool {
        self.flag & FLAG_ONEWAY != 0
    }

    /// Returns a field's value, or `None` if it is missing or null.
    #[must_use]
    pub fn field(&self, key: &str) -> Option<&str> {
        self.ext.as_ref()?.get(key)
    }

    /// Borrows everything but the body, for encoding.
    #[must_use]
    pub fn head(&self) -> Head<'_> {
        Head {
            code: self.code,
            language: self.language,
            version: self.version,
            opaque: self.opaque,
            flag: self.flag,
            remark: self.remark.as_deref(),
            ext: self.ext.as_ref(),
        }
    }
}

/// A borrowed header, as written by [`super::encode()`].
#[derive(Debug, Clone, Copy)]
pub struct Head<'a> {
    /// Request code, or the result code of a response.
    pub code: i32,
    /// The sender's language.
    pub language: Language,
    /// The sender's version number.
    pub version: i32,
    /// Correlates a response with its request.
    pub opaque: i32,
    /// Bit 0: response. Bit 1: oneway.
    pub flag: i32,
    /// A message that accompanies the code.
    pub remark: Option<&'a str>,
    /// The fields of the request or response.
    pub ext: Option<&'a ExtFields>,
}

#[cfg(test)]
mod tests {
    use super::release_name;

    /// The named numbers are those of `MQVersion` in RocketMQ 5.5.1.
    #[test]
    fn releases_have_rocketmqs_names() {
        let names = [0, 37, 232, 407, 413, 515, 611, 612, i32::MIN]
            .map(|version| release_name(version).unwrap_or_default());
        assert_eq!(
            names,
            ["", "#37", "4.1.0-SNAPSHOT", "4.9.7", "5.0.0", "5.5.1", "5.9.9", "#612", "#-2147483648"]
        );
    }
}
