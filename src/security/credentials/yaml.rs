//! Loads YAML within limits. The loader recurses for each level and copies each alias, so a small file could abort the
//! process.

use crate::limits::{YAML_DEPTH_MAX, YAML_EXPANDED_BYTES_MAX};
use std::collections::BTreeMap;
use yaml_rust2::parser::Parser;
use yaml_rust2::{Event, ScanError, Yaml, YamlLoader};

/// About what a value costs in memory, besides its text.
const VALUE_BYTES: usize = 128;

/// A fault, and the 1-based line at which it was found.
pub(super) struct YamlError {
    pub(super) line: usize,
    pub(super) why: String,
}

impl From<ScanError> for YamlError {
    /// The parser's message may quote a secret.
    fn from(error: ScanError) -> Self {
        Self { line: error.marker().line(), why: "invalid YAML".to_owned() }
    }
}

/// A list or map that has not ended yet.
struct Open {
    anchor: usize,
    bytes_before: usize,
    levels: usize,
}

/// Returns the first document.
pub(super) fn load(text: &str) -> Result<Yaml, YamlError> {
    check_limits(text)?;
    Ok(YamlLoader::load_from_str(text)?.into_iter().next().unwrap_or(Yaml::BadValue))
}

fn check_limits(text: &str) -> Result<(), YamlError> {
    let (mut parser, mut open) = (Parser::new_from_str(text), Vec::<Open>::new());
    // The bytes and levels of each anchor's value.
    let mut anchored = BTreeMap::<usize, (usize, usize)>::new();
    // The loader also keeps a copy of each value with an anchor.
    let (mut bytes, mut copied) = (0, 0);
    loop {
        let (event, marker) = parser.next_token()?;
        let before = bytes;
        let (anchor, start, levels) = match event {
            Event::StreamEnd => return Ok(()),
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push(Open { anchor, bytes_before: before, levels: 0 });
                bytes += VALUE_BYTES;
                (0, before, 0)
            }
            Event::SequenceEnd | Event::MappingEnd => open
                .pop()
                .map_or((0, before, 0), |ended| (ended.anchor, ended.bytes_before, ended.levels + 1)),
            Event::Scalar(text, _, anchor, _) => {
                bytes += VALUE_BYTES + text.len();
                (anchor, before, 0)
            }
            Event::Alias(anchor) => {
                let (size, levels) = anchored.get(&anchor).copied().unwrap_or((VALUE_BYTES, 0));
                bytes += size;
                (0, before, levels)
            }
            _ => continue,
        };
        // The parser numbers the anchors from 1.
        if anchor > 0 {
            anchored.insert(anchor, (bytes - start, levels));
            copied += bytes - start;
        }
        if let Some(parent) = open.last_mut() {
            parent.levels = parent.levels.max(levels);
        }
        let why = if open.len() + levels > YAML_DEPTH_MAX {
            format!("the YAML has more than {YAML_DEPTH_MAX} levels")
        } else if bytes + copied > YAML_EXPANDED_BYTES_MAX {
            format!("the YAML expands to more than {} MiB", YAML_EXPANDED_BYTES_MAX >> 20)
        } else {
            continue;
        };
        return Err(YamlError { line: marker.line(), why });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(count: usize, next: impl Fn(String) -> String) -> String {
        let links =
            (1..count).map(|number| format!("a{number}: &a{number} {}\n", next(format!("*a{}", number - 1))));
        format!("a0: &a0 [x]\n{}", links.collect::<String>())
    }

    #[test]
    fn small_text_cannot_become_deep_or_large() {
        for (text, why) in [
            (format!("x:\n{}y", "- ".repeat(30_000)), "levels"),
            (format!("{}y", "? ".repeat(30_000)), "levels"),
            ("[".repeat(100) + &"]".repeat(100), "levels"),
            (chain(100, |alias| format!("[{alias}]")), "levels"),
            (chain(20, |alias| format!("[{}]", [&*alias; 10].join(","))), "expands"),
            (format!("a: &a {}\nb: [{}]", "x".repeat(100_000), ["*a"; 1_000].join(",")), "expands"),
        ] {
            assert!(load(&text).is_err_and(|error| error.why.contains(why)), "{text:.40}");
        }
        assert_eq!(
            load(&chain(5, |alias| format!("[{alias}]"))).ok().unwrap()["a1"][0][0].as_str(),
            Some("x")
        );
    }
}
