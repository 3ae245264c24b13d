//! KV clients. With few keys and few values, many writes are no-ops, which is where a server takes shortcuts.

use super::session::Session;
use crate::tools::chaos::history::Request;
use crate::tools::chaos::recorder::lock;
use rand::RngExt;
use rand::rngs::StdRng;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::sleep;

const ACTIVE_KEYS: usize = 3;
const ABSENT_KEY: &str = "absent";
const VALUES: [Option<&str>; 3] = [Some("a"), Some("b"), None];
/// A key is retired when its budget is spent. Writes with an unknown outcome cost more: the linearizability
/// search is exponential in their number, and each can mask one wrong read.
const BUDGET: u32 = 400;
const UNKNOWN_COST: u32 = 150;

/// The keys in use, each with its generation and the budget that it has spent.
#[derive(Default)]
pub(super) struct Keys(Mutex<[(u32, u32); ACTIVE_KEYS]>);

fn key(index: usize, generation: u32) -> String {
    format!("key-{index}-{generation}")
}

impl Keys {
    /// Every key that may have been written.
    pub(super) fn all(&self) -> Vec<String> {
        let keys = lock(&self.0).into_iter().enumerate();
        keys.flat_map(|(index, (latest, _))| (0..=latest).map(move |generation| key(index, generation)))
            .collect()
    }

    fn charge(&self, index: usize, generation: u32, cost: u32) {
        let (current, spent) = &mut lock(&self.0)[index];
        if *current == generation {
            *spent += cost;
        }
        if *spent >= BUDGET {
            (*current, *spent) = (*current + 1, 0);
        }
    }
}

pub(super) async fn run(mut session: Session, keys: Arc<Keys>, mut random: StdRng) {
    loop {
        let index = random.random_range(0..ACTIVE_KEYS);
        let (generation, _) = lock(&keys.0)[index];
        let key = key(index, generation);
        let request = if random.random() {
            Request::Read { key: key.clone(), linearizable: true }
        } else if session.context.kv_writes.take(session.context.recorder.now()) {
            let value = VALUES[random.random_range(0..VALUES.len())].map(str::to_owned);
            Request::Write { key: key.clone(), value }
        } else {
            // It changes nothing, but only a majority can acknowledge it.
            session.call(Request::Write { key: ABSENT_KEY.to_owned(), value: None }).await;
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        let op = session.call(request).await;
        let cost = if op.is_write() && op.is_unknown() { UNKNOWN_COST } else { op.is_ok().into() };
        keys.charge(index, generation, cost);
        if op.is_write() && op.is_ok() {
            session.call(Request::Read { key, linearizable: false }).await;
        }
        sleep(Duration::from_millis(if op.is_ok() { random.random_range(5..60) } else { 100 })).await;
    }
}
