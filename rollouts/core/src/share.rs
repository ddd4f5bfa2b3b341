//! The share of pods or workloads whose failure is tolerated.

/// Returns how many of `total` pods or workloads may fail, which is 5%.
pub(crate) const fn small_share(total: usize) -> usize {
    total / 20
}
