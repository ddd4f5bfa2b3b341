//! The limits that keep one namespace from affecting another.

use clap::{ArgAction, Args};
use trilby_config::{Quantity, args::boolean};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const GIB: usize = 1024 * MIB;

/// Flags for the per-namespace limits.
#[derive(Args, Clone, Debug)]
pub struct LimitFlags {
    /// Enforce the limits of each namespace; if false, the scheduler only reports the usage
    #[arg(long, default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    tenant_limits: bool,
    /// Total size of a namespace's jobs, in bytes, above which --tenant-limits rejects new work
    #[arg(long, default_value = "1Gi")]
    namespace_space_quota: Quantity,
}

/// The limits of each namespace.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// If false, `space` is only reported.
    pub(crate) are_enforced: bool,
    /// Total size of the jobs in bytes, or `u64::MAX` for no limit.
    pub(crate) space: u64,
    pub(crate) memory: MemoryBounds,
}

/// Bounds on the memory that requests can use, in bytes. The bounds apply even if the limits are not
/// enforced, but are then far above what sidecars use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryBounds {
    /// Total size of a namespace's requests in progress.
    pub(crate) requests: usize,
    /// Total size of the subscriptions of a namespace's streams.
    pub(crate) subscriptions: usize,
    /// Total size of the jobs that are being written to a namespace's streams.
    pub(crate) deliveries: usize,
}

// === impl LimitFlags ===

impl LimitFlags {
    /// Returns the command-line arguments that set these limits.
    pub fn arguments(&self) -> [String; 2] {
        [
            format!("--tenant-limits={}", self.tenant_limits),
            format!("--namespace-space-quota={}", self.namespace_space_quota),
        ]
    }

    pub(crate) fn limits(&self) -> Limits {
        Limits {
            are_enforced: self.tenant_limits,
            space: bytes(self.namespace_space_quota),
            memory: if self.tenant_limits {
                MemoryBounds::TIGHT
            } else {
                MemoryBounds::LOOSE
            },
        }
    }
}

// === impl MemoryBounds ===

impl MemoryBounds {
    const LOOSE: Self = Self {
        requests: 2 * GIB,
        subscriptions: GIB,
        deliveries: 256 * MIB,
    };
    const TIGHT: Self = Self {
        requests: 64 * MIB,
        subscriptions: 64 * MIB,
        deliveries: 32 * MIB,
    };
}

/// Converts a flag value to bytes. Returns `u64::MAX` (unlimited) if the value is not positive or
/// overflows.
fn bytes(quantity: Quantity) -> u64 {
    let positive = quantity.units().filter(|bytes| *bytes > 0);
    positive.map_or(u64::MAX, i64::unsigned_abs)
}

/// Formats a number of bytes in the syntax that the flags accept, such as `2Mi`.
pub(crate) fn quantity(bytes: u64) -> String {
    let units = [("Gi", GIB as u64), ("Mi", MIB as u64), ("Ki", KIB as u64)];
    let unit = units
        .into_iter()
        .find(|(_, size)| bytes.is_multiple_of(*size));
    let (suffix, size) = unit.unwrap_or(("", 1));
    format!("{}{suffix}", bytes / size)
}
