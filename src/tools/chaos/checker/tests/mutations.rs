//! Wrong histories, made from one that `chaos --faults kill-leader --rounds 1` has recorded. Each field of each kind of
//! record is changed in one record at a time.

use super::{Conclusion, History, Record, check};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

/// The fields that no mutant of is caught, by the reason.
const SURVIVORS: &[(&str, &str)] = &[
    ("only for the report", "run.command run.seed run.startedUnixMs run.faults fault.kind"),
    ("no rule depends on the form of a registration", "op.request.register.incremental"),
    ("checked when the file is read", "run.format"),
    ("another run could have had this setting", "run.attached run.wantsFaults"),
    (
        "a current answer is valid in both modes",
        "op.request.lookup.linearizable op.request.read.linearizable",
    ),
    (
        "only excuses a wrong response, and this run has none",
        "fault.impacts.effect status.guard status.ready",
    ),
    ("a master that has just returned may be deposed like a dead one", "replica.running"),
    (
        "that record then stands alone, and the others agree",
        "controller.group op.request.register.broker.epoch",
    ),
];
/// The keys of these objects are data.
const MAPS: [&str; 4] = ["groups", "route", "brokers", "replicas"];
/// How many records each field is changed in, if no earlier one is caught.
const SAMPLES: usize = 7;

fn recorded() -> Vec<Value> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/processes/data/chaos-history.jsonl.gz");
    let mut text = String::new();
    flate2::read::GzDecoder::new(&std::fs::read(path).unwrap()[..]).read_to_string(&mut text).unwrap();
    text.lines().map(|line| line.parse().unwrap()).collect()
}

/// Returns the name of each field with wrong versions of `value`, in each of which only that field differs.
fn mutants(name: &str, value: &Value) -> Vec<(String, Value)> {
    let named = |values: Vec<Value>| values.into_iter().map(|value| (name.to_owned(), value)).collect();
    match value {
        Value::Null => named(vec![json!(77)]),
        Value::Bool(flag) => named(vec![json!(!flag)]),
        Value::Number(number) => {
            named(vec![json!(number.as_i64().unwrap() + 77_000_000), json!(0), json!(1)])
        }
        Value::String(text) => named(vec![json!(match &**text {
            "ok" => "failed",
            "failed" | "unknown" | "notSent" | "timedOut" | "abandoned" => "ok",
            "follower" | "leaderless" | "unreachable" => "leader",
            "leader" => "follower",
            "down" => "slow",
            _ => "77",
        })]),
        Value::Array(items) => {
            let of_first = items.first().map(|first| mutants(name, first)).unwrap_or_default().into_iter();
            let replaced = of_first.map(|(name, first)| (name, json!([&[first], &items[1..]].concat())));
            replaced.chain([(name.to_owned(), json!([]))]).collect()
        }
        Value::Object(fields) => {
            let is_map = name.rsplit_once('.').is_some_and(|(_, last)| MAPS.contains(&last));
            let mut all = Vec::new();
            for (key, field) in fields.iter().take(if is_map { 1 } else { usize::MAX }) {
                let path = format!("{name}.{}", if is_map { "*" } else { key });
                for (name, wrong) in mutants(path.trim_start_matches('.'), field) {
                    let mut changed = fields.clone();
                    changed.insert(key.clone(), wrong);
                    all.push((name, changed.into()));
                }
                if is_map {
                    let mut renamed = fields.clone();
                    renamed.remove(key);
                    renamed.insert("77".to_owned(), field.clone());
                    all.push((format!("{name}.KEY"), renamed.into()));
                }
            }
            all
        }
    }
}

#[test]
fn every_field_is_guarded_or_explained() {
    let lines = recorded();
    let parse = |line: &Value| serde_json::from_str::<Record>(&line.to_string());
    let records: Vec<Record> = lines.iter().map(|line| parse(line).unwrap()).collect();
    assert_eq!(check(&History::of(records.clone())).conclusion(), Conclusion::Pass);

    // A request that failed says little, so it would only dilute the samples.
    let is_telling = |line: &Value| line["op"].is_null() || line["op"]["outcome"] == "ok";
    let mut by_field = BTreeMap::<String, Vec<usize>>::new();
    for (at, line) in lines.iter().enumerate().filter(|(_, line)| is_telling(line)) {
        for name in mutants("", line).into_iter().map(|(name, _)| name).collect::<BTreeSet<_>>() {
            by_field.entry(name).or_default().push(at);
        }
    }
    let is_caught = |at: usize, wrong: &Value| {
        let mut records = records.clone();
        records[at] = parse(wrong).unwrap();
        check(&History::of(records)).conclusion() != Conclusion::Pass
    };
    let is_guarded = |field: &str, places: &[usize]| {
        let samples: BTreeSet<_> = (1..=SAMPLES).map(|n| places[places.len() * n / (SAMPLES + 1)]).collect();
        samples.into_iter().any(|at| {
            mutants("", &lines[at]).iter().any(|(name, wrong)| name == field && is_caught(at, wrong))
        })
    };
    let unguarded = by_field.iter().filter(|(field, places)| !is_guarded(field, places));
    let survivors: BTreeSet<&str> = unguarded.map(|(field, _)| &**field).collect();
    let explained: BTreeSet<&str> =
        SURVIVORS.iter().flat_map(|(_, fields)| fields.split_whitespace()).collect();
    assert_eq!(survivors, explained, "of {} fields", by_field.len());
}
