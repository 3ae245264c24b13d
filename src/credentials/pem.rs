//! Splits a PEM file into blocks. The parser of rustls silently skips a block that does not start its line.

use crate::text::{self, Line};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// One block. Its errors never show its content.
pub(super) struct Block {
    /// The line of its `BEGIN` marker, or of its `END` marker if the other is missing.
    pub(super) line: usize,
    /// Such as `CERTIFICATE`; empty if the `BEGIN` marker is missing or damaged.
    pub(super) label: String,
    body: String,
    is_closed: bool,
}

impl Block {
    /// Whether it has the headers of OpenSSL's traditional key encryption.
    pub(super) fn has_encryption_headers(&self) -> bool {
        self.body.starts_with("Proc-Type:")
    }

    pub(super) fn decode(&self) -> Result<Vec<u8>, String> {
        if !self.is_closed {
            return Err(format!("the {} block has no END line; is the file truncated?", self.label));
        }
        BASE64_STANDARD
            .decode(&self.body)
            .map_err(|_| format!("the {} block is not valid base64", self.label))
    }
}

/// Returns the blocks of a file. Text between blocks and lines that are commented out are skipped.
pub(super) fn blocks(lines: &[Line]) -> Vec<Block> {
    let mut blocks: Vec<Block> = Vec::new();
    for line in lines.iter().filter(|line| !line.is_comment()) {
        // Markers of joined files share a line.
        let text = line.text().replace(BEGIN, &format!("\n{BEGIN}")).replace(END, &format!("\n{END}"));
        for part in text.split('\n') {
            let new = |label: &str, body: &str, is_closed| Block {
                line: line.number,
                label: label.to_owned(),
                body: body.replace(text::is_blank, ""),
                is_closed,
            };
            let begun = part.strip_prefix(BEGIN).and_then(|rest| rest.split_once(DASHES));
            match (begun, blocks.last_mut().filter(|block| !block.is_closed)) {
                (Some((label, body)), _) => blocks.push(new(label, body, false)),
                (None, Some(open)) if part.starts_with(END) => open.is_closed = true,
                (None, Some(open)) => open.body.extend(part.chars().filter(|c| !text::is_blank(*c))),
                (None, None) if part.starts_with(END) => blocks.push(new("", "", true)),
                (None, None) => {}
            }
        }
    }
    blocks
}
