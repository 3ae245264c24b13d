//! Shared and paced DNS lookups. A lookup outlives its callers' timeouts: the C library asks its second server only
//! after 5 s, so one that restarted with each attempt would never finish.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// An answer is reused for this long, or for twice as long as it took if that is more.
const REUSE_MIN: Duration = Duration::from_secs(1);
/// Beyond this, the name with the oldest lookup is forgotten.
const NAMES_MAX: usize = 1_024;

/// The latest lookup of each `host:port`.
#[derive(Debug, Default)]
pub struct Lookups(Mutex<BTreeMap<String, Lookup>>);

/// A lookup that is running or has just ended.
#[derive(Debug, Clone)]
pub struct Lookup {
    answer: watch::Receiver<Option<Answer>>,
    pub(crate) started: Instant,
    /// The result of the last successful lookup before this one.
    pub(crate) previous: Option<Vec<String>>,
}

#[derive(Debug, Clone)]
struct Answer {
    addresses: Result<Vec<String>, String>,
    expires: Instant,
}

impl Lookups {
    /// Returns the current lookup of a name. If there is none, spawns `query` as the new one.
    pub fn get(
        &self,
        name: &str,
        query: impl Future<Output = io::Result<Vec<String>>> + Send + 'static,
    ) -> Lookup {
        let mut all = self.0.lock();
        let started = Instant::now();
        let mut previous = None;
        if let Some(last) = all.get(name) {
            // A lookup ends without an answer if its runtime is dropped.
            let is_running = last.answer.has_changed().is_ok();
            let answer = last.answer.borrow().clone();
            if answer.as_ref().map_or(is_running, |answer| started < answer.expires) {
                return last.clone();
            }
            previous = answer.and_then(|answer| answer.addresses.ok()).or_else(|| last.previous.clone());
        } else if all.len() >= NAMES_MAX {
            let oldest = all.values().map(|lookup| lookup.started).min();
            all.retain(|_, lookup| Some(lookup.started) != oldest);
        }
        let (sender, answer) = watch::channel(None);
        super::spawn(async move {
            let addresses = query.await.map_err(|error| error.to_string());
            // A slow failure must not hide that DNS is back.
            let reuse = if addresses.is_ok() { REUSE_MIN.max(2 * started.elapsed()) } else { REUSE_MIN };
            sender.send_replace(Some(Answer { addresses, expires: Instant::now() + reuse }));
        });
        let lookup = Lookup { answer, started, previous };
        all.insert(name.to_owned(), lookup.clone());
        lookup
    }
}

impl Lookup {
    /// Waits for the addresses.
    ///
    /// # Errors
    /// The name does not resolve, or no DNS server answered.
    pub async fn addresses(&mut self) -> io::Result<Vec<String>> {
        let answer = self.answer.wait_for(Option::is_some).await.ok().and_then(|answer| answer.clone());
        let addresses = answer.map_or_else(|| Err("it was cancelled".to_owned()), |answer| answer.addresses);
        addresses.map_err(|why| io::Error::other(format!("DNS lookup failed: {why}")))
    }
}
