//! The calls that differ between operating systems.
//!
//! The services run only on Linux, but `trilby check` and `trilby console` also run on macOS and
//! Windows.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod platform;

pub use platform::hostname;
pub(crate) use platform::{Signals, file_id, is_root, raise_open_files};
