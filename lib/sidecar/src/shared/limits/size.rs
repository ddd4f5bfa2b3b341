//! The number of sidecars for which one replica stands in.

/// The number of sidecars whose limits the daprd of one replica has. It is a power of two, because
/// each change replaces the replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaSize {
    doublings: u8,
}

/// The largest size is 64.
const MAX_DOUBLINGS: u8 = 6;

impl ReplicaSize {
    /// The size of a sidecar.
    pub const ONE: Self = Self { doublings: 0 };

    /// Returns the smallest size that covers this number of sidecars, or else the largest size.
    pub fn covering(sidecars: u32) -> Self {
        let mut sizes = (0..MAX_DOUBLINGS).map(|doublings| Self { doublings });
        let size = sizes.find(|size| size.sidecars() >= sidecars);
        size.unwrap_or(Self {
            doublings: MAX_DOUBLINGS,
        })
    }

    /// Returns the number of sidecars.
    pub const fn sidecars(self) -> u32 {
        1 << self.doublings
    }

    /// Writes the size into the operator's `host:port`, as one leading zero of the port for each
    /// doubling.
    ///
    /// The address is the only part of daprd's requests that can differ among the pods of an app
    /// (Dapr: `dapr/proto/operator/v1/operator.proto`). Unlike a source IP, it survives a service
    /// mesh, and it stays the same for the life of a daprd, which therefore never reloads a
    /// Component because of it.
    pub fn mark(self, address: &str) -> String {
        let zeros = "0".repeat(self.doublings.into());
        address.rsplit_once(':').map_or_else(
            || address.to_owned(),
            |(host, port)| format!("{host}:{zeros}{port}"),
        )
    }

    /// Reads the size from an address that [`Self::mark`] has returned.
    pub fn of_address(address: &str) -> Self {
        let port = address.rsplit_once(':').map_or("", |(_, port)| port);
        let zeros = port.bytes().take(MAX_DOUBLINGS.into());
        Self::covering(1 << zeros.take_while(|digit| *digit == b'0').count())
    }
}
