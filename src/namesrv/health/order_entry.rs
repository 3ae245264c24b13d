//! A topic's entry in `ORDER_TOPIC_CONFIG`. If a route has one, Java's producers take their queues from it alone.

use crate::remoting::protocol::body::ORDER_TOPIC_NAMESPACE;
use crate::util::phrases::{counted, first_of};
use serde::{Deserialize, Serialize};
use storage::RouteInfo;

/// The number of broker names that a problem lists.
const LISTED_MAX: usize = 5;

/// The entry in `ORDER_TOPIC_CONFIG` from which producers take a topic's queues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct OrderEntry {
    value: String,
    /// Why sends fail, if they do.
    pub(crate) problem: Option<String>,
}

impl OrderEntry {
    /// `queues` returns the numbers of read and write queues that the route has on a broker name.
    pub(crate) fn new(value: &str, queues: impl Fn(&str) -> Option<(i64, i64)>) -> Self {
        // A broker accepts a send to any queue below the larger of the two.
        let accepted = |broker: &str| queues(broker).map_or(0, |(read, write)| read.max(write));
        Self { value: value.to_owned(), problem: problem(value, accepted) }
    }

    /// Returns the entry that the topic's route has.
    pub(crate) fn served(table: &RouteInfo, topic: &str) -> Option<Self> {
        let row = table.topic_row(topic).filter(|_| table.settings().order_message_enable)?;
        let queues = |broker: &str| row.queue(broker).map(|queues| (queues.read.into(), queues.write.into()));
        Some(Self::new(table.kv(ORDER_TOPIC_NAMESPACE, topic)?, queues))
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let shown = format!("producers take their queues from the order entry {:?}", self.value);
        [shown].into_iter().chain(self.problem.clone()).collect()
    }
}

fn problem(value: &str, accepted: impl Fn(&str) -> i64) -> Option<String> {
    // Producers ignore an empty entry.
    if value.is_empty() {
        return None;
    }
    let Some(parts) = parse(value) else {
        return Some(
            "Java cannot parse the order entry, so every send fails; write it as broker-a:8;broker-b:8"
                .to_owned(),
        );
    };
    if parts.iter().all(|(_, count)| *count <= 0) {
        return Some("the order entry has no queue, so every send fails".to_owned());
    }
    let lacking = parts.into_iter().filter_map(|(broker, count)| {
        let (count, routed) = (usize::try_from(count).ok()?, accepted(broker));
        (i64::try_from(count).ok()? > routed)
            .then(|| format!("{} on {broker:?}, which has {routed}", counted(count, "queue")))
    });
    let lacking: Vec<String> = lacking.collect();
    let listed = first_of(lacking.chunks(LISTED_MAX).next()?, lacking.len());
    Some(format!("the order entry has queues that the route lacks, so the sends to them fail: {listed}"))
}

/// Java trims no blanks, and ignores trailing semicolons and anything after a second colon.
fn parse(value: &str) -> Option<Vec<(&str, i32)>> {
    let parts = value.trim_end_matches(';').split_terminator(';').map(|part| {
        let mut fields = part.split(':');
        Some((fields.next()?, fields.next()?.parse().ok()?))
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_may_have_the_larger_number_of_queues() {
        for queues in [(8, 4), (4, 8)] {
            let is_broken = |value| OrderEntry::new(value, |_| Some(queues)).problem.is_some();
            assert_eq!([is_broken("a:8"), is_broken("a:9")], [false, true]);
        }
    }

    #[test]
    fn entry_is_read_as_java_reads_it() {
        let problem = |value| problem(value, |broker| if ["a", "b"].contains(&broker) { 8 } else { 0 });
        for usable in ["", "a:8", "a:4;b:8;;", "a:8:x", "a:+8;c:0"] {
            assert_eq!(problem(usable), None, "{usable}");
        }
        for (broken, why) in [
            ("a:8,b:8", "cannot parse"),
            ("a:8;;b:8", "cannot parse"),
            ("a: 8", "cannot parse"),
            ("a", "cannot parse"),
            ("a:8\n", "cannot parse"),
            (";", "no queue"),
            ("a:0", "no queue"),
            ("a:8;b:16", r#"16 queues on "b", which has 8"#),
            ("a:8; b:8", r#"8 queues on " b", which has 0"#),
        ] {
            assert!(problem(broken).is_some_and(|text| text.contains(why)), "{broken}");
        }
    }
}
