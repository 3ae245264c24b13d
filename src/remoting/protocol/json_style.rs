//! The two JSON dialects that Java's nameserver writes.

/// The JSON dialect of a response body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum JsonStyle {
    /// Standard JSON, for clients since 4.9.4: integer keys are quoted and non-ASCII characters are escaped.
    Standard,
    /// The legacy style: integer keys are unquoted and strings are raw UTF-8.
    Old,
}
