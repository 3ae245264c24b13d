//! The allocator of the binary; the library installs none.
//!
//! glibc's allocator returns the memory of each large registration to the kernel and faults it in again for the next one
//! (docs/design/memory.md).

use std::ffi::{CStr, c_char};
use std::sync::atomic::AtomicPtr;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Two arenas, because few threads allocate and each arena holds pages of its own. Pages unused for two seconds go back to
/// the kernel; the background thread does that while the node is idle too.
#[cfg(target_os = "linux")]
const SETTINGS: &CStr = c"narenas:2,background_thread:true,dirty_decay_ms:2000,muzzy_decay_ms:0";
#[cfg(not(target_os = "linux"))]
const SETTINGS: &CStr = c"narenas:2,dirty_decay_ms:2000,muzzy_decay_ms:0";

/// jemalloc reads this symbol at startup, so the settings hold however the binary was built. `_RJEM_MALLOC_CONF` overrides
/// them for one run.
// SAFETY: this replaces jemalloc's weak `const char *malloc_conf`. An `AtomicPtr` has the layout of a pointer, and the
// string is static and NUL-terminated.
#[expect(unsafe_code, reason = "exports a symbol")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: AtomicPtr<c_char> = AtomicPtr::new(SETTINGS.as_ptr().cast_mut());
