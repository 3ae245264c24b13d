//! How operators are told of a topic that an election has hidden.

use super::NAMED_MAX;
use crate::controller::decisions::hidden_topics::HiddenTopics;
use crate::util::advice::shell_word;
use crate::util::phrases::counted;
use serde::{Deserialize, Serialize};
use std::fmt;
use storage::RouteInfo;
use storage::command::{Name, QueueConfig};

/// Registrations carry these, but the tables do not keep them.
pub(super) const UNKNOWN_OPTIONS: &str = "Add any attributes (-a, such as +message.type=FIFO) and -o that a topic had, which \
    the nodes do not know; otherwise a FIFO, delay or transaction topic becomes a normal one";
/// `mqadmin` sends a mapping only to a master, and refuses to if that has the topic without one.
pub(in crate::controller) const COPY_MAPPING: &str = "Slaves never copy it, so stop that broker, copy \
    config/topicQueueMapping.json into its store from that of a replica that has the mapping, and start it";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct HiddenTopic {
    pub(crate) topic: Name,
    /// The `mqadmin` command that creates it again, without its attributes (`-a`) and order (`-o`), which the nodes do
    /// not know. For a static topic, the command that switches back to the former master.
    pub(crate) command: String,
    /// Whether it is a static topic, whose mapping no slave copies.
    #[serde(default)]
    pub(crate) is_static: bool,
}

impl HiddenTopic {
    /// Describes the first few of a group's `count` topics.
    pub(crate) fn lines(all: impl Iterator<Item = impl fmt::Display>, count: usize) -> Vec<String> {
        let rest = (count > NAMED_MAX).then(|| {
            format!(
                "the new master lacks {} too; `raft-namesrv controller status --json` has the command for each",
                counted(count - NAMED_MAX, "other topic")
            )
        });
        all.take(NAMED_MAX).map(|topic| topic.to_string()).chain(rest).collect()
    }

    /// Returns none while the group has no master to create them at.
    pub(in crate::controller) fn all(
        found: &HiddenTopics,
        table: &RouteInfo,
        broker: &str,
    ) -> impl Iterator<Item = Self> {
        let group = table.controlled_group(broker);
        let former = group.former_master.filter(|id| Some(*id) != group.master);
        let switch_back = format!(
            "raft-namesrv controller elect {}{}",
            shell_word(broker),
            former.map(|id| format!(" --id {id}")).unwrap_or_default()
        );
        found.of(broker).filter_map(move |(topic, had)| {
            let QueueConfig { read, write, perm, .. } = had.queues;
            let (master, name) = (shell_word(group.master_address()?), shell_word(topic));
            let command = match had.mapping {
                Some(_) => switch_back.clone(),
                None => format!("mqadmin updateTopic -b {master} -t {name} -r {read} -w {write} -p {perm}"),
            };
            Some(Self { topic: topic.clone(), command, is_static: had.mapping.is_some() })
        })
    }
}

impl fmt::Display for HiddenTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, command, is_static } = self;
        if *is_static {
            return write!(
                f,
                "the new master lacks the mapping of the static topic {topic}, so its queues cannot be used. {COPY_MAPPING}. \
                 Or switch back with `{command}` once the former master is in sync"
            );
        }
        write!(
            f,
            "the new master lacks the topic {topic} or some of its queues, so their messages cannot be read. \
             Create it again with `{command}`. {UNKNOWN_OPTIONS}"
        )
    }
}
