//! Reloads a value when its source files change. Invalid files leave the value unchanged.

use super::certificates::{Certificates, Role};
use super::files::Reader;
use super::options::CredentialOptions;
use arc_swap::ArcSwap;
use raft::{Alert, AlertKey};
use std::sync::Arc;
use std::time::Duration;

/// Reads the files, and returns a closure that installs the new value.
type Reload = Box<dyn Fn(&mut Reader) -> Result<Box<dyn FnOnce()>, String> + Send + Sync>;

/// The source files for one value.
pub(super) struct Watched {
    /// What the value is for, in logs, alerts and metrics.
    pub(super) name: &'static str,
    role: Role,
    reload: Reload,
    /// Lock-free, so that a hung file system cannot block `status`.
    state: ArcSwap<State>,
}

struct State {
    /// The files as read by the last load attempt.
    files: Reader,
    /// Why that attempt failed.
    error: Option<String>,
    /// Whether the files loaded, but their certificate was rejected.
    is_rejected: bool,
    /// The certificates of the current value.
    in_use: Certificates,
}

impl Watched {
    /// Loads a value, and adds its watcher to `all`.
    pub(super) fn start<T: Send + Sync + 'static>(
        all: &mut Vec<Self>,
        warnings: &mut Vec<String>,
        (name, role): (&'static str, Role),
        options: &CredentialOptions,
        load: fn(&CredentialOptions, &mut Reader) -> Result<T, String>,
    ) -> Result<Arc<ArcSwap<T>>, String> {
        let mut files = Reader::default();
        let first = load(options, &mut files);
        warnings.append(&mut files.warnings);
        let first = first.map_err(|why| format!("credentials for {name}: {why}"))?;
        let current = Arc::new(ArcSwap::from_pointee(first));
        let target = Arc::clone(&current);
        let options = options.clone();
        let reload: Reload = Box::new(move |files| {
            let new = load(&options, files)?;
            let target = Arc::clone(&target);
            Ok(Box::new(move || target.store(Arc::new(new))))
        });
        let state = State { in_use: files.certificates.clone(), files, error: None, is_rejected: false };
        all.push(Self { name, role, reload, state: ArcSwap::from_pointee(state) });
        Ok(current)
    }

    pub(super) fn has_files(&self) -> bool {
        self.state.load().files.has_files()
    }

    pub(super) fn expires_at(&self, now: Duration) -> Option<Duration> {
        self.state.load().in_use.expires_at(now)
    }

    /// Warns if the other end is likely to reject the current certificate.
    pub(super) fn warn_if_unfit(&self, peer_address: Option<&str>, now: Duration) {
        if let Err(why) = self.state.load().in_use.check(self.role, peer_address, now) {
            tracing::warn!("credentials for {} may be rejected: {why}", self.name);
        }
    }

    /// Reloads the value if a file has changed or a rejected certificate has become valid. Blocks on I/O.
    pub(super) fn poll(&self, peer_address: Option<&str>, now: Duration) {
        let state = self.state.load_full();
        let check = |certificates: &Certificates| certificates.check(self.role, peer_address, now);
        let has_become_valid = state.is_rejected && check(&state.files.certificates).is_ok();
        if !state.files.is_outdated() && !has_become_valid {
            return;
        }
        let name = self.name;
        let mut files = Reader::default();
        let loaded = (self.reload)(&mut files);
        files.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        // The check only predicts what the other end will do, so enforce it only while the current
        // certificate passes. That way it never blocks a repair.
        let rejection =
            check(&files.certificates).err().filter(|_| loaded.is_ok() && check(&state.in_use).is_ok());
        let is_rejected = rejection.is_some();
        let (error, in_use) = match rejection.map_or(loaded, Err) {
            Ok(make_current) => {
                make_current();
                tracing::info!("credentials for {name} reloaded: new connections use them");
                (None, files.certificates.clone())
            }
            Err(why) => {
                let error = format!(
                    "{why}. The previous credentials for {name} stay in use; correct the files before a restart"
                );
                tracing::warn!("{error}");
                (Some(error), state.in_use.clone())
            }
        };
        self.state.store(Arc::new(State { files, error, is_rejected, in_use }));
        self.warn_if_unfit(peer_address, now);
    }

    /// Returns an alert for a failed reload or an expiring certificate. `now` is the time since the Unix
    /// epoch.
    pub(super) fn alert(&self, now: Duration) -> Option<Alert> {
        let state = self.state.load();
        let expiry = || state.in_use.expiry_warning(now).map(|what| format!("{what}; replace it"));
        Some(Alert::new(&AlertKey::Credentials(self.name.to_owned()), state.error.clone().or_else(expiry)?))
    }
}
