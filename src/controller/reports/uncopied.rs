//! How operators are told of a member that fails to copy its master's topics.

use crate::util::phrases::{counted, first_of};
use serde::{Deserialize, Serialize};
use std::fmt;
use storage::command::Name;

const NAMED_MAX: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Uncopied {
    /// The replica.
    pub(crate) id: i64,
    pub(crate) topics: Vec<Name>,
}

impl fmt::Display for Uncopied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, topics } = self;
        write!(
            f,
            "replica {id} is in sync, but has lacked {} of its master for two minutes ({}), so a failover to it would hide \
             their messages. Check that it reaches the master's VIP port (listenPort minus 2). A 5.3.3 slave also stops \
             copying if a topic has an attribute such as message.type; upgrade it to 5.5.1",
            counted(topics.len(), "topic"),
            first_of(&Vec::from_iter(topics.iter().take(NAMED_MAX)), topics.len())
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_names_both_causes_and_a_few_topics() {
        let topics = (0..10_000).map(|number| format!("t{number}").into()).collect();
        let text = Uncopied { id: 2, topics }.to_string();
        for part in ["10000 topics", "t9 and 9990 more", "VIP port", "message.type"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
