//! The topics that are routed to a master that does not list them. That is no mark, because it can last for good in a
//! healthy fleet.

use super::{Observations, TopicSample};
use crate::util::phrases::counted;
use serde::{Deserialize, Serialize};
use storage::RouteInfo;
use storage::command::Name;

/// The topics that stay routed to a master that does not list them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "UnlistedTopics"))]
pub(crate) struct Unlisted {
    pub(crate) broker: Name,
    pub(crate) topics: TopicSample,
}

impl Unlisted {
    /// Follows the findings in a command's output.
    pub(crate) const ADVICE: &str = "a send creates such a topic again, with the producer's default of 4 queues, and \
        sends to other queues fail for a while; create it with `mqadmin updateTopic`, or remove its route with \
        `topics delete`";

    /// Returns the findings for the pairs of a broker name and a topic that are `is_wanted`.
    pub(crate) fn select(
        table: &RouteInfo,
        seen: &Observations,
        is_wanted: impl Fn(&str, &str) -> bool,
    ) -> Vec<Self> {
        let of_name = |broker: &Name, topics: &[Name]| {
            let is_shown = |topic: &&Name| is_wanted(broker, topic) && table.queue(topic, broker).is_some();
            Self { broker: broker.clone(), topics: topics.iter().filter(is_shown).collect() }
        };
        let all = seen.kept_topics.iter().map(|(broker, topics)| of_name(broker, topics));
        all.filter(|unlisted| unlisted.topics.count > 0).collect()
    }
}

impl std::fmt::Display for Unlisted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { broker, topics } = self;
        write!(f, "the master of {broker} does not list {}: {topics}", counted(topics.count, "routed topic"))
    }
}
