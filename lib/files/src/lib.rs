//! Reads the files that users write: manifests, settings, lists, certificates and credentials.
//!
//! The `read` functions turn a file into text, and [`yaml`] parses the text. Errors do not contain
//! the path, so the caller adds it. `docs/reference/files.md` describes the rules for users.

mod text;
pub mod yaml;

pub use text::{read, read_from, read_pem, read_value};
