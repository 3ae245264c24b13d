//! The alerts that components raise and clear.
//!
//! Some problems, such as a failed handshake, are visible only when a message arrives. Their alerts expire
//! unless they are raised again.

use crate::api::{self, AlertKey};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::limits::ALERT_BYTES_MAX;
use tokio::time::Instant;

/// Each key is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The lifetime of an expiring alert. A node retries its peers at least every few seconds.
const TTL: Duration = Duration::from_secs(10);

/// The current alerts.
#[derive(Default)]
pub(crate) struct Alerts {
    by_key: Mutex<BTreeMap<AlertKey, Entry>>,
}

struct Entry {
    /// `None` once cleared. The entry stays to rate-limit the log.
    raised: Option<Raised>,
    logged: Instant,
}

struct Raised {
    text: String,
    since: Instant,
    expires: Option<Instant>,
}

impl Entry {
    fn raised(&self, now: Instant) -> Option<&Raised> {
        self.raised.as_ref().filter(|raised| raised.expires.is_none_or(|expires| now < expires))
    }
}

impl Alerts {
    /// Raises an alert until it is cleared, or updates its text. Long text is truncated, since it may quote a
    /// peer.
    pub(crate) fn raise(&self, key: AlertKey, text: String) {
        self.insert(key, text, None);
    }

    /// Like [`Alerts::raise`], but the alert also expires after [`TTL`].
    pub(crate) fn raise_expiring(&self, key: AlertKey, text: String) {
        self.insert(key, text, Some(TTL));
    }

    fn insert(&self, key: AlertKey, mut text: String, ttl: Option<Duration>) {
        text.truncate(text.floor_char_boundary(ALERT_BYTES_MAX));
        let mut by_key = self.lock();
        let now = Instant::now();
        let before = by_key.get(&key);
        let since = before.and_then(|entry| entry.raised(now)).map_or(now, |raised| raised.since);
        let logged = before.map(|entry| entry.logged).filter(|logged| now < *logged + LOG_INTERVAL);
        if logged.is_none() {
            tracing::warn!("{text}");
        }
        let raised = Raised { text, since, expires: ttl.map(|ttl| now + ttl) };
        // Callers choose the node ID in some keys, so there may be many.
        by_key.retain(|_, entry| entry.raised(now).is_some() || now < entry.logged + LOG_INTERVAL);
        by_key.insert(key, Entry { raised: Some(raised), logged: logged.unwrap_or(now) });
    }

    pub(crate) fn clear(&self, key: &AlertKey) {
        if let Some(entry) = self.lock().get_mut(key) {
            entry.raised = None;
        }
    }

    /// Returns all alerts, each with how long it has lasted.
    pub(crate) fn all(&self) -> Vec<api::Alert> {
        let now = Instant::now();
        let text = |raised: &Raised| format!("{} (for {} s)", raised.text, (now - raised.since).as_secs());
        let by_key = self.lock();
        by_key
            .iter()
            .filter_map(|(key, entry)| Some(api::Alert::new(key, text(entry.raised(now)?))))
            .collect()
    }

    pub(crate) fn is_raised(&self, key: &AlertKey) -> bool {
        self.lock().get(key).is_some_and(|entry| entry.raised(Instant::now()).is_some())
    }

    #[cfg(test)]
    pub(crate) fn texts(&self) -> Vec<String> {
        self.all().into_iter().map(|alert| alert.text).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<AlertKey, Entry>> {
        self.by_key.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    #[tokio::test(start_paused = true)]
    async fn alert_lasts_until_cleared() {
        let alerts = Alerts::default();
        alerts.raise(AlertKey::Disk, "first".into());
        advance(2 * TTL).await;
        alerts.raise(AlertKey::Snapshot, "other".into());
        alerts.raise(AlertKey::Disk, "second".into());
        assert_eq!(alerts.texts(), ["second (for 20 s)", "other (for 0 s)"]);
        alerts.clear(&AlertKey::Disk);
        assert_eq!(alerts.texts(), ["other (for 0 s)"]);
        alerts.raise(AlertKey::Snapshot, "é".repeat(ALERT_BYTES_MAX) + "x");
        assert_eq!(alerts.texts()[0].len(), ALERT_BYTES_MAX + " (for 0 s)".len());
    }

    #[tokio::test(start_paused = true)]
    async fn expired_keys_are_dropped() {
        let alerts = Alerts::default();
        alerts.raise(AlertKey::Disk, "a".into());
        for caller in 0..100 {
            alerts.raise_expiring(AlertKey::DirectoryOf(caller), "rejected".into());
            advance(Duration::from_secs(1)).await;
        }
        assert!(alerts.lock().len() <= 12, "{} keys", alerts.lock().len());
        assert_eq!(alerts.texts()[0], "a (for 100 s)");
    }

    #[tokio::test(start_paused = true)]
    async fn expiring_alert_lasts_while_it_is_raised_again() {
        let alerts = Alerts::default();
        for _ in 0..3 {
            alerts.raise_expiring(AlertKey::Peer(2), "rejected".into());
            advance(TTL - Duration::from_secs(1)).await;
        }
        assert_eq!(alerts.texts(), ["rejected (for 27 s)"]);
        advance(Duration::from_secs(1)).await;
        assert!(alerts.texts().is_empty());
        alerts.raise_expiring(AlertKey::Peer(2), "rejected".into());
        assert_eq!(alerts.texts(), ["rejected (for 0 s)"], "its duration restarts");
    }
}
