//! Stream identifiers.

/// The ID of a stream. The server numbers streams in the order in which they open, and never reuses
/// an ID within a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);
