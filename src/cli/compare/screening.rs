//! Finds the few routes that may differ. Nearly all are equal, which a digest shows at a fraction of the cost of their facts.

use super::facts::{DEPTH_MAX, field_name};
use crate::cli::Failure;
use crate::cli::client::Client;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};
use crate::remoting::wire::json::{Event, Reader};
use futures_util::future::try_join_all;
use indicatif::ProgressBar;
use twox_hash::XxHash3_64;

/// Lookups in flight at each server.
const BATCH_TOPICS: usize = 32;

/// Returns the topics whose routes are not plainly the same at all servers.
pub(super) async fn suspects(clients: &mut [Client], topics: &[String]) -> Result<Vec<String>, Failure> {
    let progress = ProgressBar::new(topics.len() as u64);
    let mut suspects = Vec::new();
    for batch in topics.chunks(BATCH_TOPICS) {
        let answers = try_join_all(clients.iter_mut().map(|client| routes(client, batch))).await?;
        let is_suspect = |at: usize| !are_same(answers.iter().filter_map(|responses| responses.get(at)));
        suspects.extend(
            batch.iter().enumerate().filter(|(at, _)| is_suspect(*at)).map(|(_, topic)| topic.clone()),
        );
        progress.inc(batch.len() as u64);
    }
    progress.finish_and_clear();
    Ok(suspects)
}

async fn routes(client: &mut Client, topics: &[String]) -> Result<Vec<RemotingCommand>, Failure> {
    let lookup = |topic: &String| client.request(request::GET_ROUTEINFO_BY_TOPIC).with("topic", topic);
    let lookups: Vec<_> = topics.iter().map(lookup).collect();
    client.call_all(&lookups).await
}

fn are_same<'a>(responses: impl Iterator<Item = &'a RemotingCommand>) -> bool {
    let mut bodies: Vec<&[u8]> = Vec::new();
    for response in responses {
        if response.code != result::SUCCESS {
            return false;
        }
        if !bodies.contains(&&*response.body) {
            bodies.push(&response.body);
        }
    }
    let digest_of = |body: &&[u8]| digest(&mut Reader::new(str::from_utf8(body).ok()?), 0).ok();
    let mut digests = bodies.iter().map(digest_of);
    bodies.len() == 1
        || digests.next().is_some_and(|first| first.is_some() && digests.all(|other| other == first))
}

/// Ignores the order of fields and elements. It is 0 for what RocketMQ's releases may also omit: null, false and `{}`.
fn digest(reader: &mut Reader<'_>, depth: usize) -> Result<u64, &'static str> {
    let hash = |seed: u64, text: &str| XxHash3_64::oneshot_with_seed(seed, text.as_bytes());
    let mut sum = 0_u64;
    match reader.value()? {
        _ if depth > DEPTH_MAX => return Err("nested too deeply"),
        Event::Object => {
            while let Some(key) = reader.key()? {
                let value = digest(reader, depth + 1)?;
                sum = sum.wrapping_add(if value == 0 { 0 } else { hash(value, field_name(&key)) });
            }
        }
        Event::Array => {
            while reader.element()? {
                sum = sum.wrapping_add(hash(digest(reader, depth + 1)?, ","));
            }
            sum = hash(sum, "[");
        }
        Event::Null | Event::Scalar("false") => {}
        Event::Text(text) => sum = hash(1, &text),
        Event::Scalar(text) => sum = hash(2, text),
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_before_4_9_needs_no_second_look() {
        let [old, new] = [r#"{"q":[{"topicSynFlag":1}]}"#, r#"{"q":[{"topicSysFlag":1}]}"#]
            .map(|body| RemotingCommand::request(result::SUCCESS, 0).with_body(body));
        assert!(are_same([old, new].iter()));
    }

    #[test]
    fn only_order_and_omissions_pass_the_screening() {
        let same = |other: &str| {
            let route = r#"{"q":[{"name":"a","perm":6},{"name":"b","perm":4}],"at":{"0":"m","1":"s"},"acting":false,"f":{}}"#;
            let response =
                |body: &str| RemotingCommand::request(result::SUCCESS, 0).with_body(body.to_owned());
            are_same([response(route), response(route), response(other)].iter())
        };
        assert!(same(
            r#"{"at":{1:"s",0:"m"},"q":[{"perm":4,"name":"b"},{"name":"a","perm":6}],"order":null}"#
        ));
        for other in [
            r#"{"q":[{"name":"a","perm":4},{"name":"b","perm":6}],"at":{"0":"m","1":"s"}}"#,
            r#"{"q":[{"name":"a","perm":6},{"name":"b","perm":4}],"at":{"0":"s","1":"m"}}"#,
            r#"{"q":[{"name":"a","perm":6},{"name":"b","perm":4}],"at":{"0":"m","1":"s"},"acting":true}"#,
            r#"{"q":[{"name":"a","perm":6}],"at":{"0":"m","1":"s"}}"#,
            "{",
        ] {
            assert!(!same(other), "{other}");
        }
    }
}
