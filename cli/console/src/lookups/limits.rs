//! The memory limits of a lookup.

/// Maximum size of one response, in bytes.
pub(super) const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// Memory that one lookup can take for its responses and their parsed form, in bytes.
pub(crate) const MAX_LOOKUP_BYTES: usize = 4 * MAX_RESPONSE_BYTES;
