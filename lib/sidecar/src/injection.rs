//! The result of changing a pod for Dapr.

use json_patch::Patch;

use crate::Warning;

/// A JSON Patch and the warnings to return with it. The default value changes nothing.
#[derive(Debug, Default)]
pub struct Injection {
    /// The JSON Patch. The only existing values that it overwrites are a pod's termination grace
    /// period, Trilby's own labels, outdated variables of a restored sidecar and the mode of an
    /// `OpenFunction` Function. The only value that it removes is the startup probe of a container
    /// that Trilby has added.
    pub patch: Patch,
    /// Warnings for the user, such as invalid annotation values.
    pub warnings: Vec<Warning>,
}
