use super::*;
use crate::testing::edits::{edited, edits};
use crate::testing::seeds;
use proptest::prelude::*;

/// The concatenated segments of a valid log.
fn segments() -> Vec<u8> {
    let files = sample_log();
    (1..9).filter_map(|number| files.bytes(&segment_path(number))).collect::<Vec<_>>().concat()
}

fn first_segment() -> Vec<u8> {
    sample_log().bytes(&segment_path(1)).unwrap()
}

#[test]
fn sample_log_is_valid() {
    let files = sample_log();
    let opened = open(&files).unwrap();
    assert!(opened.log.state().last.is_some_and(|last| last.index > 3), "{:?}", opened.log);
    assert!(files.bytes(&segment_path(2)).is_some());
    // Sealing a valid segment is a no-op.
    let mut sealed = first_segment();
    seal_segment(&mut sealed, 1);
    assert_eq!(sealed, first_segment());
}

#[test]
fn log_may_start_at_any_index() {
    let files = MemoryFiles::new();
    let Opened { log, .. } = open(&files).unwrap();
    log.append(vec![sample_entry(1, 7), sample_entry(1, 8)], Box::new(Result::unwrap));
    drop(log);
    check(&files.copy());
}

#[test]
fn seeds_pass() {
    let seeds = |flags: u8, bytes: Vec<u8>| [&[flags], &*bytes].concat();
    let logs: Vec<_> = [0, SEAL, SYNCED].map(|flags| seeds(flags, first_segment())).into();
    let logs = [logs, [SEGMENTS, SEGMENTS | SEAL].map(|flags| seeds(flags, segments())).into()].concat();
    let bytes = sample_log().bytes(&Path::new(DATA).join(MARKER_FILE)).unwrap();
    let markers = vec![seeds(0, bytes.clone()), seeds(SEAL, bytes[12..bytes.len() - 8].to_vec())];
    for (target, seeds, check) in [("log_segments", logs, log as fn(&[u8])), ("log_marker", markers, marker)]
    {
        for seed in &seeds {
            check(seed);
        }
        seeds::keep(target, &seeds).unwrap();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn arbitrary_bytes_as_segments(bytes in prop::collection::vec(any::<u8>(), 0..600)) {
        log(&bytes);
    }

    #[test]
    fn mutated_segments(flags in 0..16_u8, edits in edits()) {
        log(&[&[flags & !SEGMENTS], &*edited(&first_segment(), &edits)].concat());
        log(&[&[flags], &*edited(&segments(), &edits)].concat());
    }

    #[test]
    fn arbitrary_bytes_as_marker(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
        marker(&bytes);
    }

    #[test]
    fn mutated_markers(edits in edits()) {
        let bytes = sample_log().bytes(&Path::new(DATA).join(MARKER_FILE)).unwrap();
        marker(&[&[0], &*edited(&bytes, &edits)].concat());
        marker(&[&[SEAL], &*edited(&bytes[12..bytes.len() - 8], &edits)].concat());
    }
}
