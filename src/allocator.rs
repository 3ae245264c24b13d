//! The binary's global allocator on Linux. The library does not install one.
//!
//! jemalloc is used because glibc's allocator returns the memory of each large registration to the kernel and
//! faults it back in for the next one (docs/design/serving.md).

#![cfg(target_os = "linux")]

use std::ffi::{CStr, c_char};
use std::sync::atomic::AtomicPtr;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Two arenas, because few threads allocate and each arena retains its own pages. Pages unused for two
/// seconds are returned to the kernel; the background thread does so even while the node is idle.
const SETTINGS: &CStr = c"narenas:2,background_thread:true,dirty_decay_ms:2000,muzzy_decay_ms:0";

/// jemalloc reads this symbol at startup, so the settings apply regardless of how the binary was built.
/// `_RJEM_MALLOC_CONF` overrides them at run time.
// SAFETY: this replaces jemalloc's weak `const char *malloc_conf`. An `AtomicPtr` has the layout of a
// pointer, and the string is static and NUL-terminated.
#[expect(unsafe_code, reason = "exports a symbol")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: AtomicPtr<c_char> = AtomicPtr::new(SETTINGS.as_ptr().cast_mut());
