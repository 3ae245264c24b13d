//! The file format of `tests/recordings`.

use super::frame;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// A scenario that was recorded from a Java nameserver or controller.
#[derive(Debug, Deserialize)]
pub(super) struct Recording {
    pub(super) name: String,
    pub(super) steps: Vec<Step>,
    /// Set if the recording cannot undo all that it does.
    leaves_trace: Option<serde::de::IgnoredAny>,
}

impl Recording {
    /// Whether it only sends requests about brokers and topics of its own. Lost brokers count toward the mass
    /// eviction guard, and settings and KV namespaces outlast a recording.
    pub(super) fn can_share_servers(&self) -> bool {
        const LASTING: [i64; 2] = [100, 318];
        let is_lasting =
            |sent: &Frame| frame::decode(&sent.bytes()).is_ok_and(|sent| LASTING.contains(&sent.code));
        self.leaves_trace.is_none()
            && self
                .steps
                .iter()
                .all(|step| step.op == Op::Request && !step.send.as_ref().is_some_and(is_lasting))
    }
}

/// One step of a recording. Fields that its operation does not use are absent.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Step {
    pub(super) op: Op,
    #[serde(default)]
    pub(super) desc: String,
    /// Connection name. A connection is opened on first use.
    #[serde(default)]
    pub(super) conn: String,
    /// Listener name.
    #[serde(default)]
    pub(super) listener: String,
    /// Listen address.
    pub(super) addr: Option<String>,
    /// Sleep duration.
    pub(super) ms: Option<u64>,
    /// The time limit used when recording from Java. If present, the step may be retried until it matches.
    pub(super) within_ms: Option<u64>,
    /// How long to verify that nothing happens.
    pub(super) for_ms: Option<u64>,
    /// The parts that are not compared. `ext:KEY` and `config:KEY` name the value of one field or setting.
    #[serde(default)]
    pub(super) volatile: Vec<String>,
    /// Whether the body is in properties format.
    #[serde(default)]
    pub(super) properties: bool,
    pub(super) send: Option<Frame>,
    /// Java's response. `None` for a oneway request.
    pub(super) answer: Option<Frame>,
    /// The responses from other Java versions.
    #[serde(default)]
    pub(super) variants: BTreeMap<String, Frame>,
    /// Our response, where it deliberately differs from Java's.
    pub(super) ours: Option<Ours>,
    /// Why the step is not replayed, and which test covers it.
    pub(super) skipped: Option<String>,
    /// Hex-encoded chunks, written one at a time.
    #[serde(default)]
    pub(super) parts: Vec<String>,
    pub(super) expect: Option<Expect>,
    /// Sorted by `opaque`.
    #[serde(default)]
    pub(super) answers: Vec<Frame>,
    pub(super) push: Option<Frame>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Op {
    Request,
    Raw,
    Close,
    Sleep,
    Closed,
    Quiet,
    Listen,
    Push,
    NoPush,
}

/// The expected reaction to raw bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Expect {
    Answers,
    Closed,
    Quiet,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Ours {
    pub(super) answer: Frame,
    pub(super) volatile: Vec<String>,
}

/// A frame. Its header is JSON text or hex-encoded binary, and its body is text or hex.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Frame {
    json: Option<String>,
    binary: Option<String>,
    body: Option<String>,
    body_hex: Option<String>,
}

impl Frame {
    /// Encodes the whole frame, including the length prefix.
    pub(super) fn bytes(&self) -> Vec<u8> {
        let (serialization, header) = match (&self.json, &self.binary) {
            (Some(text), None) => (0, text.clone().into_bytes()),
            (None, Some(hex)) => (1, unhex(hex)),
            _ => panic!("a frame must have exactly one header: {self:?}"),
        };
        let body = match (&self.body, &self.body_hex) {
            (Some(text), None) => text.clone().into_bytes(),
            (None, Some(hex)) => unhex(hex),
            _ => Vec::new(),
        };
        frame::join(serialization, &header, &body)
    }

    pub(super) fn decoded(&self) -> frame::Decoded {
        frame::decode(&self.bytes()).unwrap()
    }
}

/// A frame that a real peer sent or received.
#[derive(Debug, Deserialize)]
pub(super) struct Captured {
    pub(super) peer: String,
    pub(super) to_server: bool,
    pub(super) frame: Frame,
}

pub(super) fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/recordings")
}

/// Loads `folder/name`.
pub(super) fn load(folder_name: &str, name: &str) -> Recording {
    let path = folder().join(folder_name).join(name).with_extension("json");
    let text = std::fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    let recording: Recording =
        serde_json::from_str(&text).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    assert_eq!(recording.name, name);
    recording
}

/// Returns the sorted names of the recordings in a folder.
pub(super) fn names(folder_name: &str) -> Vec<String> {
    let files = std::fs::read_dir(folder().join(folder_name)).unwrap();
    let mut names: Vec<String> =
        files.map(|file| file.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

/// Loads all captured frames.
pub(super) fn captured() -> Vec<Captured> {
    let files = std::fs::read_dir(folder().join("captures")).unwrap();
    let texts = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap());
    texts
        .flat_map(|text| text.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<_>>())
        .collect()
}

pub(super) fn unhex(hex: &str) -> Vec<u8> {
    assert!(hex.len().is_multiple_of(2), "odd number of digits");
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}
