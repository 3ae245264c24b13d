//! sled panics on some kinds of corruption. This module turns such panics into errors, and can suppress their
//! backtraces.

use std::any::Any;
use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};

thread_local! {
    /// Whether this thread is inside [`guarded`].
    static GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// Why a guarded call failed.
#[derive(Debug)]
pub(super) enum Failed {
    /// sled returned an error.
    Error(sled::Error),
    /// sled panicked, with this message.
    Panicked(String),
}

/// Calls into sled, catching panics.
///
/// The closure must do nothing but call sled, so that unwinding cannot leave our own state inconsistent.
pub(super) fn guarded<T>(call: impl FnOnce() -> sled::Result<T>) -> Result<T, Failed> {
    GUARDED.with(|guarded| guarded.set(true));
    let result = panic::catch_unwind(AssertUnwindSafe(call));
    GUARDED.with(|guarded| guarded.set(false));
    match result {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(Failed::Error(error)),
        Err(payload) => Err(Failed::Panicked(message(&*payload))),
    }
}

/// Installs a panic hook. Panics in guarded calls print nothing, panics in sled's own threads log one
/// line, and all others go to the previous hook. The hook belongs to the program, so no library calls this.
pub fn mute_guarded_panics() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if GUARDED.try_with(Cell::get).unwrap_or(false) {
            return;
        }
        let thread = std::thread::current();
        if thread.name().is_some_and(|name| name.starts_with("sled-io-")) {
            tracing::error!("sled's writer thread panicked: {}", message(info.payload()));
            return;
        }
        previous(info);
    }));
}

fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("no message").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_becomes_an_error_with_its_message() {
        let failed = guarded::<()>(|| panic!("segment {} is odd", 7)).unwrap_err();
        assert!(matches!(failed, Failed::Panicked(message) if message == "segment 7 is odd"));
        assert!(!GUARDED.get());
    }

    #[test]
    fn values_and_errors_pass_through() {
        assert_eq!(guarded(|| Ok(1)).unwrap(), 1);
        let failed = guarded::<()>(|| Err(sled::Error::Unsupported("x".into()))).unwrap_err();
        assert!(matches!(failed, Failed::Error(sled::Error::Unsupported(_))));
    }
}
