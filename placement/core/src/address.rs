//! The entries of the placement table, and the size limit of the whole table.

/// The maximum size of a message that a sidecar accepts, in bytes. This is the default of gRPC-Go,
/// which daprd does not raise.
pub const MESSAGE_LIMIT: usize = 4 * 1024 * 1024;

/// A host's entry in the table: the fields that a sidecar needs to call the host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// The `host:port` to call (`Host.name`). This name is also the host's key in the hash ring.
    pub name: String,
    /// The app ID that a caller expects in the host's certificate (`Host.id`).
    pub id: String,
    /// An additional port (`Host.port`). Sidecars always report 0.
    pub port: i64,
    /// True if the host connected from the IP address in `name` (`Host.is_verified`). This flag is
    /// replicated with the table, but not sent to sidecars.
    pub is_verified: bool,
}
