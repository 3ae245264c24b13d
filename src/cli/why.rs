//! `why`: shows the history of a topic, broker, setting, user, view or KV entry, or a section of the history.

use super::{Failure, http, output, output::Format, target::Target};
use crate::api::{HistoryQuery, HistoryView, MarkedHistory, MemberAnswer, routes};
use crate::namesrv::health::{LostTopics, Mark, Unlisted};
use crate::security::access::{AuditQuery, RequestRecord};
use crate::util::phrases::counted;
use crate::util::printable::distinct;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use std::time::{Duration, UNIX_EPOCH};
use storage::route_info::Section;

/// The upper limit on RFC 3339 timestamps. Timestamps come from other machines' clocks and may have any
/// value.
const YEAR_10000_UNIX_MS: u64 = 253_402_300_800_000;

/// The number of marked broker names that the text output lists.
const MARKED_MAX: usize = 10;

const SECTIONS: [&str; 6] = ["admin", "cluster", "removals", "brokers", "topics", "kv"];

fn section_parser() -> impl TypedValueParser<Value = Section> {
    PossibleValuesParser::new(SECTIONS).try_map(|name| serde_json::from_value::<Section>(name.into()))
}

/// Flags of `why`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A topic, a broker name, or a broker's ip:port; or `setting NAME`; or `kv NAMESPACE KEY`; or `user NAME`;
    /// or `view NAME`
    #[arg(required_unless_present_any = ["audit", "section"])]
    subject: Vec<String>,
    /// Show one section of the history instead, such as the administrative changes or the cluster's events
    #[arg(long, value_parser = section_parser(), conflicts_with_all = ["subject", "audit"])]
    section: Option<Section>,
    /// Show requests that the nodes refused or would refuse; SUBJECT then matches part of a user, address or
    /// name
    #[arg(long, group = "audit")]
    refused: bool,
    /// Show write requests that the nodes allowed, with their results
    #[arg(long, group = "audit")]
    allowed: bool,
    /// Maximum number of records, of which the newest are shown, and of lost topics
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: usize,
    #[command(flatten)]
    target: Target,
}

/// Prints the history from the first node that responds.
///
/// # Errors
/// Fails if no node responds or the name is unknown.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    if args.refused || args.allowed {
        return audit(args).await;
    }
    let timeout = args.target.timeout();
    let query = match &args.section {
        Some(section) => HistoryQuery { section: Some(*section), ..HistoryQuery::default() },
        None => query(&args.subject.iter().map(String::as_str).collect::<Vec<_>>())?,
    };
    let request = routes::HISTORY.request(&HistoryQuery { limit: Some(args.limit), ..query });
    let marked = args.target.first(async |address| http::api(address, &request, timeout).await).await?;
    let view = &marked.history;
    let missing = (!view.known && view.records.is_empty() && marked.marked.is_empty())
        .then(|| Failure::not_found(format!("no record of {}; {}", view.about, history_start(view))));
    match args.target.format() {
        Format::Json => {
            output::json(&Document { marked: &marked, code: missing.as_ref().map(Failure::code) })?
        }
        Format::Text => {
            output::line(&view.now)?;
            print_health(&marked, args.limit)?;
            print_records(view)?;
        }
    }
    missing.map_or(Ok(()), Err)
}

/// The output of `--json`.
#[derive(serde::Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    marked: &'a MarkedHistory,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<&'static str>,
}

/// One node's audit records, or the error from fetching them.
#[derive(serde::Serialize)]
struct NodeRecords {
    id: u64,
    answer: Vec<RequestRecord>,
    error: Option<String>,
}

/// Prints the merged audit logs of all members.
async fn audit(args: &Args) -> Result<(), Failure> {
    let query = AuditQuery { about: args.subject.join("/"), refused: args.refused, limit: Some(args.limit) };
    let answers =
        http::operate(&args.target, &routes::REQUESTS.request(&query), args.target.timeout()).await?;
    let nodes: Vec<_> = answers
        .into_iter()
        .map(|MemberAnswer { id, answer, error, .. }| NodeRecords {
            id,
            answer: answer.unwrap_or_default(),
            error,
        })
        .collect();
    if args.target.format() == Format::Json {
        return Ok(output::json(&nodes)?);
    }
    let mut rows = Vec::new();
    for NodeRecords { id, answer, error } in nodes {
        if let Some(why) = error {
            output::warning(&format!("the records of node {id} are missing: {why}"));
        }
        rows.extend(answer.into_iter().map(|r| {
            let result = format!("{}: {} {}", r.verdict.text(), r.result, r.remark).trim_end().to_owned();
            [time(r.unix_ms), id.to_string(), r.user, r.peer.to_string(), r.code, r.about, result]
        }));
    }
    rows.sort_by(|a, b| a[0].cmp(&b[0]));
    let newest = rows.split_off(rows.len().saturating_sub(args.limit));
    Ok(output::table(["TIME", "NODE", "USER", "PEER", "CODE", "ABOUT", "RESULT"], newest)?)
}

fn history_start(view: &HistoryView) -> String {
    view.since_unix_ms
        .map_or_else(|| "the history is empty".to_owned(), |ms| format!("the history begins at {}", time(ms)))
}

/// A single word is always a name, because a topic may be called `kv`.
fn query(subject: &[&str]) -> Result<HistoryQuery, Failure> {
    let mut query = HistoryQuery::default();
    let given = |word: &str| Some(word.to_owned());
    match subject {
        [name] => (query.about, query.all_topics) = (given(name), true),
        ["setting", name] => query.setting = given(name),
        ["user", name] => query.user = given(name),
        ["view", name] => query.view = given(name),
        ["kv", namespace, key] => (query.namespace, query.key) = (given(namespace), given(key)),
        _ => {
            return Err(Failure::arguments(
                "expected `why NAME`, `why user NAME`, `why view NAME`, `why setting NAME` or `why kv NAMESPACE KEY`"
                    .to_owned(),
            ));
        }
    }
    Ok(query)
}

fn print_health(
    MarkedHistory { history, marked, writable, unlisted, lost_topics, order_entry }: &MarkedHistory,
    limit: usize,
) -> Result<(), Failure> {
    if *writable == Some(false) {
        output::line(&format!("{} has no writable queue", history.about))?;
    }
    for name in marked.iter().take(MARKED_MAX) {
        let marks = Mark::list_with_reasons(&name.marks, None, name.refused.first());
        output::line(&format!("{}: {marks}", distinct(&name.broker)))?;
    }
    if marked.len() > MARKED_MAX {
        output::line(&format!("{} more broker names are marked; see --json", marked.len() - MARKED_MAX))?;
    }
    if let Some(entry) = order_entry {
        output::lines(&entry.lines())?;
    }
    print_lost_topics(lost_topics, limit)?;
    print_unlisted(unlisted)
}

fn print_lost_topics(lost: &LostTopics, limit: usize) -> Result<(), Failure> {
    if let Some(summary) = lost.summary() {
        let names = lost.topics.names.iter().take(limit).map(|name| format!("  {name}"));
        let more = (lost.topics.count > limit)
            .then(|| format!("  and {} more; see --limit or --json", lost.topics.count - limit));
        output::lines(
            &[format!("{summary} since it was lost:")]
                .into_iter()
                .chain(names)
                .chain(more)
                .collect::<Vec<_>>(),
        )?;
    }
    if let Some(count @ 1..) = lost.with_fewer_queues {
        output::line(&format!(
            "{} lost its queues, and kept those of other brokers",
            counted(count, "topic")
        ))?;
    }
    if lost.incomplete {
        output::line(LostTopics::INCOMPLETE)?;
    }
    Ok(())
}

pub(super) fn print_unlisted(unlisted: &[Unlisted]) -> Result<(), Failure> {
    for finding in unlisted.iter().take(MARKED_MAX) {
        output::line(&finding.to_string())?;
    }
    if unlisted.len() > MARKED_MAX {
        output::line(&format!("nor do {} more masters; see --json", unlisted.len() - MARKED_MAX))?;
    }
    if !unlisted.is_empty() {
        output::line(Unlisted::ADVICE)?;
    }
    Ok(())
}

fn print_records(view: &HistoryView) -> Result<(), Failure> {
    if view.records.is_empty() {
        if view.known && view.left_out == 0 {
            output::line(&format!("no change is recorded; {}", history_start(view)))?;
        }
        return Ok(());
    }
    let rows = view.records.iter().map(|record| {
        let peer = if record.peer.is_empty() { "-".to_owned() } else { record.peer.clone() };
        [
            time(record.unix_ms),
            record.revision.to_string(),
            record.node.to_string(),
            peer,
            record.what.clone(),
        ]
    });
    output::table(["TIME", "REVISION", "NODE", "ASKED BY", "WHAT"], rows.collect())?;
    if view.left_out > 0 {
        output::line(&format!("{} older records are omitted; see --limit", view.left_out))?;
    }
    Ok(())
}

/// Formats a time in UTC, or as raw milliseconds from the year 10000 on.
pub(crate) fn time(unix_ms: u64) -> String {
    // A cluster's initial settings must be byte-identical on every node, so they have no timestamp.
    if unix_ms == 0 {
        return "bootstrap".to_owned();
    }
    if unix_ms >= YEAR_10000_UNIX_MS {
        return format!("{unix_ms} ms");
    }
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(unix_ms)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_utc() {
        assert_eq!(time(1_700_000_000_123), "2023-11-14T22:13:20.123Z");
        assert_eq!(time(YEAR_10000_UNIX_MS - 1), "9999-12-31T23:59:59.999Z");
        assert_eq!(time(u64::MAX), format!("{} ms", u64::MAX));
    }
}
