//! Identifiers and file names use the standard terms of `docs/glossary.md`, not paraphrases of them.

use crate::rust_source::RustSource;
use crate::{assert_none, rust_sources};
use std::collections::BTreeMap;

/// Paraphrases that may not be part of an identifier or a file name, each with the standard term.
const REFUSED_WORDS: [(&str, &str); 9] = [
    ("birth", "bootstrap"),
    ("hand_over", "leadership transfer"),
    ("heard", "received"),
    ("lane", "channel"),
    ("newcomer", "joining node"),
    ("quarrel", "conflict"),
    ("seat", "permit"),
    ("stranger", "unauthenticated client"),
    ("told", "reported, notified"),
];

/// The words of an identifier: `LogIndex`, `log_index` and `LOG_INDEX` are all `log_index`.
fn snake_case(identifier: &str) -> String {
    let mut words = String::new();
    let mut before = '_';
    for c in identifier.chars() {
        if c.is_uppercase() && (before.is_lowercase() || before.is_ascii_digit()) {
            words.push('_');
        }
        words.extend(c.to_lowercase());
        before = c;
    }
    words
}

/// The word of an identifier that is refused, and what to write instead.
fn refused_word(identifier: &str) -> Option<(&'static str, &'static str)> {
    let words = snake_case(identifier);
    let is_whole = |at: usize, length: usize| {
        let (before, after) = (&words[..at], &words[at + length..]);
        (before.is_empty() || before.ends_with('_')) && (after.is_empty() || after.starts_with('_'))
    };
    let has = |word: &str| words.match_indices(word).any(|(at, _)| is_whole(at, word.len()));
    REFUSED_WORDS.into_iter().find(|(word, _)| has(word))
}

/// What is refused in the path of a file.
fn in_path(path: &str) -> Vec<String> {
    let parts = path.split('/').map(|part| part.split('.').next().unwrap_or_default());
    let found = parts.filter_map(refused_word);
    found.map(|(word, instead)| format!("{path}: '{word}' in its name; write: {instead}")).collect()
}

/// What is refused in the text of a Rust file: one line each, with its line number.
fn in_text(path: &str, text: &str) -> Vec<String> {
    let source = RustSource::parse(text);
    let mut found = Vec::new();
    // Most identifiers of a file come many times.
    let mut refused = BTreeMap::new();
    for (number, line) in (1..).zip(source.lines()) {
        for identifier in line.split(|c: char| !c.is_alphanumeric() && c != '_') {
            if let Some((word, instead)) =
                *refused.entry(identifier).or_insert_with(|| refused_word(identifier))
            {
                found.push(format!("{path}:{number}: '{word}' in {identifier}; write: {instead}"));
            }
        }
    }
    found
}

#[test]
fn names_use_the_words_of_the_glossary() {
    let mut offenders = Vec::new();
    for source in rust_sources() {
        offenders.extend(in_path(&source.path));
        // The list itself names what it refuses.
        if source.path != "tests/tidy/vocabulary.rs" {
            offenders.extend(in_text(&source.path, &source.text));
        }
    }
    assert_none("names use nonstandard terms", &offenders);
}

#[cfg(test)]
mod tests {
    use super::{in_path, in_text, refused_word};

    #[test]
    fn whole_words_are_found_in_all_cases() {
        for identifier in ["heard", "last_heard_ms", "LAST_HEARD", "LastHeard", "leader_hand_over"] {
            assert!(refused_word(identifier).is_some(), "{identifier}");
        }
        for identifier in ["unheard", "heartbeat", "shared", "retold", "hand", "over"] {
            assert!(refused_word(identifier).is_none(), "{identifier}");
        }
    }

    #[test]
    fn comments_and_texts_are_free() {
        assert_eq!(in_text("a.rs", "// told\nlet a = \"told\"; /* told */\n"), [""; 0]);
        assert_eq!(in_text("a.rs", "fn told() {}\n").len(), 1);
    }

    #[test]
    fn file_names_are_checked() {
        assert_eq!(in_path("raft/src/peer/lane.rs").len(), 1);
        assert_eq!(in_path("raft/src/peer/plane.rs"), [""; 0]);
    }
}
