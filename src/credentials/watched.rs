//! Keeps a value in step with the files that it was made from. Wrong files leave the value as it is.

use super::files::Reader;
use super::options::CredentialOptions;
use arc_swap::ArcSwap;
use raft::Alert;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use storage::runtime::{Runtime, SystemRuntime};

/// A certificate has an alert in the last tenth of its life, and for no longer than this.
const EXPIRY_NOTICE_MAX: Duration = Duration::from_secs(14 * 86_400);

type Reload = Box<dyn Fn(&mut Reader) -> Result<(), String> + Send + Sync>;

/// The files of one value.
pub(super) struct Watched {
    /// What the value is for, in logs, alerts and metrics.
    pub(super) name: &'static str,
    reload: Reload,
    /// No lock: a file system that hangs must not hold `status` up.
    state: ArcSwap<State>,
}

struct State {
    /// What the last attempt saw, with the validity of the certificate in use.
    files: Reader,
    /// Why that attempt failed.
    error: Option<String>,
}

impl Watched {
    /// Makes a value, and adds its watch to `all`.
    pub(super) fn start<T: Send + Sync + 'static>(
        all: &mut Vec<Self>,
        name: &'static str,
        options: &CredentialOptions,
        load: fn(&CredentialOptions, &mut Reader) -> Result<T, String>,
    ) -> Result<Arc<ArcSwap<T>>, String> {
        let mut files = Reader::default();
        let first = load(options, &mut files).map_err(|why| format!("credentials for {name}: {why}"))?;
        let current = Arc::new(ArcSwap::from_pointee(first));
        let (target, options) = (Arc::clone(&current), options.clone());
        let reload: Reload = Box::new(move |files| {
            let new = load(&options, files)?;
            // A start takes such a certificate, since it has no better one.
            if files
                .validity
                .as_ref()
                .is_some_and(|valid| valid.end.as_millis() < SystemRuntime.unix_ms().into())
            {
                return Err("the new certificate has expired".to_owned());
            }
            target.store(Arc::new(new));
            Ok(())
        });
        all.push(Self { name, reload, state: ArcSwap::from_pointee(State { files, error: None }) });
        Ok(current)
    }

    pub(super) fn has_files(&self) -> bool {
        self.state.load().files.has_files()
    }

    pub(super) fn validity(&self) -> Option<Range<Duration>> {
        self.state.load().files.validity.clone()
    }

    /// Makes the value again if a file has changed. Blocks.
    pub(super) fn poll(&self) {
        if !self.state.load().files.is_outdated() {
            return;
        }
        let (name, mut files) = (self.name, Reader::default());
        let error = (self.reload)(&mut files).err().map(|why| {
            format!(
                "correct the files before a restart: this node keeps its former credentials for {name}: {why}"
            )
        });
        if let Some(error) = &error {
            files.validity = self.validity();
            tracing::warn!("{error}");
        } else {
            tracing::info!("credentials for {name} reloaded: new connections use them");
        }
        self.state.store(Arc::new(State { files, error }));
    }

    /// What an operator must do about these files. `now`: since 1970.
    pub(super) fn alert(&self, now: Duration) -> Option<Alert> {
        let text = self.state.load().error.clone().or_else(|| expiry(self.name, &self.validity()?, now))?;
        Some(Alert { key: format!("credentials {}", self.name), text })
    }
}

fn expiry(name: &str, Range { start, end }: &Range<Duration>, now: Duration) -> Option<String> {
    let notice = EXPIRY_NOTICE_MAX.min(end.saturating_sub(*start) / 10);
    (now + notice >= *end).then(|| {
        let (ends, at) = (if now < *end { "expires" } else { "expired" }, UNIX_EPOCH + *end);
        format!("replace the certificate for {name}: it {ends} at {}", humantime::format_rfc3339_seconds(at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_lived_certificate_has_no_alert_for_most_of_its_life() {
        let days = |days: u64| Duration::from_secs(days * 86_400);
        let at = |life, now| expiry("http", &(days(0)..days(life)), days(now));
        assert_eq!((at(10, 8), at(365, 350)), (None, None));
        assert!(at(10, 9).unwrap().ends_with("expires at 1970-01-11T00:00:00Z"));
        assert!(at(365, 351).is_some() && at(10, 11).unwrap().contains("expired"));
    }
}
