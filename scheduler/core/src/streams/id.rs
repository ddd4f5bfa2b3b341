//! The identifier of a stream.

/// Identifies a stream. The caller assigns the IDs and never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);
