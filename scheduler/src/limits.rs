//! The limits that keep one namespace from affecting another.

use clap::Args;
use trilby_config::Quantity;
use trilby_scheduler_core::usage::Space;

const MIB: u64 = 1024 * 1024;

/// Flags for the per-namespace limits.
#[derive(Args, Clone, Debug)]
#[expect(
    clippy::struct_field_names,
    reason = "the fields are the names of flags"
)]
pub struct LimitFlags {
    /// Limit the total size of a namespace's jobs, in bytes
    #[arg(long, default_value = "1Gi")]
    namespace_space_quota: Quantity,
    /// Limit the total size of a namespace's jobs that are larger than 64 KiB, in bytes [default:
    /// 64Mi with mTLS, otherwise unlimited]
    #[arg(long)]
    namespace_large_job_quota: Option<Quantity>,
    /// Limit the bytes per second that a namespace writes, not counting the first KiB of each job
    /// [default: 2Mi with mTLS, otherwise unlimited]
    #[arg(long)]
    namespace_write_rate: Option<Quantity>,
    /// Limit the bytes per second that a namespace reads with get and list requests [default: 16Mi
    /// with mTLS, otherwise unlimited]
    #[arg(long)]
    namespace_read_rate: Option<Quantity>,
    /// Limit the total size of the responses that a replica buffers for a namespace, in bytes
    /// [default: 32Mi with mTLS, otherwise unlimited]
    #[arg(long)]
    namespace_response_quota: Option<Quantity>,
    /// Limit the total size of the unacknowledged jobs that a replica has sent to a namespace, in
    /// bytes
    #[arg(long, default_value = "64Mi")]
    namespace_in_flight_quota: Quantity,
}

/// The effective limits, in bytes or bytes per second. `u64::MAX` means unlimited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) space: Space,
    /// Write rate per namespace, summed over all replicas.
    pub(crate) write_rate: u64,
    /// Read rate per namespace, summed over all replicas.
    pub(crate) read_rate: u64,
    pub(crate) responses: u64,
    pub(crate) in_flight: u64,
}

// === impl LimitFlags ===

impl LimitFlags {
    /// Returns the command-line arguments that set these limits.
    pub fn arguments(&self) -> impl Iterator<Item = String> {
        let flags = [
            ("space-quota", Some(self.namespace_space_quota)),
            ("large-job-quota", self.namespace_large_job_quota),
            ("write-rate", self.namespace_write_rate),
            ("read-rate", self.namespace_read_rate),
            ("response-quota", self.namespace_response_quota),
            ("in-flight-quota", Some(self.namespace_in_flight_quota)),
        ];
        let argument =
            |(name, value): (_, Option<_>)| Some(format!("--namespace-{name}={}", value?));
        flags.into_iter().filter_map(argument)
    }

    /// Returns the effective limits. Without mTLS, the limits that only isolate tenants are off by
    /// default, because a client can claim any namespace. Their flags can still enable them.
    pub(crate) fn limits(&self, has_mtls: bool) -> Limits {
        let or_default = |flag: Option<Quantity>, mib: u64| {
            flag.map_or(if has_mtls { mib * MIB } else { u64::MAX }, bytes)
        };
        Limits {
            space: Space {
                total: bytes(self.namespace_space_quota),
                large: or_default(self.namespace_large_job_quota, 64),
            },
            write_rate: or_default(self.namespace_write_rate, 2),
            read_rate: or_default(self.namespace_read_rate, 16),
            responses: or_default(self.namespace_response_quota, 32),
            in_flight: bytes(self.namespace_in_flight_quota),
        }
    }
}

/// Converts a flag value to bytes. Returns `u64::MAX` (unlimited) if the value is not positive or
/// overflows. As with etcd's quota, 0 does not mean "zero bytes".
fn bytes(quantity: Quantity) -> u64 {
    let positive = quantity.units().filter(|bytes| *bytes > 0);
    positive.map_or(u64::MAX, i64::unsigned_abs)
}

/// Formats a number of bytes in the syntax that the flags accept, such as `2Mi`.
pub(crate) fn quantity(bytes: u64) -> String {
    let units = [("Gi", 1024 * MIB), ("Mi", MIB), ("Ki", 1024)];
    let unit = units
        .into_iter()
        .find(|(_, size)| bytes.is_multiple_of(*size));
    let (suffix, size) = unit.unwrap_or(("", 1));
    format!("{}{suffix}", bytes / size)
}
