//! CA rotation that does not disrupt running sidecars.
//!
//! A sidecar receives its root certificates (roots) only once, when its pod is created. Sentry
//! therefore generates and publishes the next root ahead of time. During a rotation, the previous
//! issuer cross-signs the new root. Sentry appends the cross-signed certificate to the chain of
//! each workload certificate. Sidecars that have only older roots can then still verify their peers
//! (see [`cross_signed`]). A root is removed when it has expired or no sidecar needs it.

mod cross_signed;
mod event;
mod steps;
#[cfg(test)]
mod tests;

pub use event::BundleEvent;
pub(crate) use steps::Rotation;
