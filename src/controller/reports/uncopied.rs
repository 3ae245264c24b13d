//! How operators are told of a member that fails to copy its master's topics.

use super::NAMED_MAX;
use crate::util::phrases::{counted, first_of};
use serde::{Deserialize, Serialize};
use std::fmt;
use storage::command::Name;

pub(in crate::controller) const REPAIR_COPYING: &str = "Check that it reaches the master's VIP port (listenPort minus 2). A \
    5.3.2 or 5.3.3 slave also stops copying if a topic has an attribute such as message.type; upgrade it to 5.5.1";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
pub(crate) struct Uncopied {
    /// The replica ID.
    pub(crate) id: i64,
    /// The first few, or all. Empty for a caller who may not read topics.
    pub(crate) topics: Vec<Name>,
    /// The number of these topics, listed or not.
    pub(crate) count: usize,
}

impl Uncopied {
    pub(in crate::controller) fn new(id: i64, all: &[Name], topics_max: usize) -> Self {
        Self { id, topics: all.iter().take(topics_max).cloned().collect(), count: all.len() }
    }
}

impl fmt::Display for Uncopied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let &Self { id, ref topics, count } = self;
        let names = match &topics[..] {
            [] => "a user's credentials show which".to_owned(),
            _ => first_of(&Vec::from_iter(topics.iter().take(NAMED_MAX)), count),
        };
        write!(
            f,
            "replica {id} is in sync, but has lacked {} of its master for two minutes ({names}), so a failover to it would hide \
             their messages. {REPAIR_COPYING}",
            counted(count, "topic"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_names_both_causes_and_a_few_topics() {
        let topics: Vec<Name> = (0..10_000).map(|number| format!("t{number}").into()).collect();
        let text = Uncopied::new(2, &topics, NAMED_MAX).to_string();
        for part in ["10000 topics", "t9 and 9990 more", "VIP port", "message.type"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
