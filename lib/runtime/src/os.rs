//! The calls that differ between operating systems.
//!
//! The services run only on Linux, but `trilby check` and `trilby console` also run on macOS and
//! Windows.

#[cfg_attr(unix, path = "os/unix.rs")]
#[cfg_attr(windows, path = "os/windows.rs")]
mod platform;

pub use platform::{Signals, hostname, request_exit};
pub(crate) use platform::{file_id, is_root, raise_open_files};
