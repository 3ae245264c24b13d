//! The error for a topic that no nameserver has.

use crate::cli::{Failure, topics};
use crate::util::advice::shell_word;
use crate::util::near_miss::suggestion;
use std::time::Duration;

/// `denying` has all nameservers that lack the topic, and `address` is one of them.
pub(super) async fn explain(topic: &str, address: &str, denying: &[&str], timeout: Duration) -> Failure {
    // The list may be switched off.
    let names = topics::list(address, None, timeout).await.unwrap_or_default();
    let similar = suggestion(topic, || names.iter());
    Failure::not_found(format!(
        "no route for {topic} from {}: code 17, it does not exist{similar}. If it did, `raft-namesrv why {}` shows what happened",
        denying.join(", "),
        shell_word(topic)
    ))
}
