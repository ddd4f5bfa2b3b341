//! Selects the daprd image of a pod while sidecar rollouts are enabled.
//!
//! A *revision* is a short hash of an image reference. The rollout controller writes a revision to
//! a pod template, and the injector looks up its image in a `ConfigMap`. An admission policy lets
//! the controller add only the Helm release's image to that `ConfigMap`. The controller can
//! therefore never choose an image that an administrator has not installed.

use std::{collections::BTreeMap, hash::Hasher};

use fnv::FnvHasher;

/// Pod template annotation that selects a revision. Its value has the form `REVISION.SUFFIX`. The
/// suffix changes if the pods must restart without a new image.
pub const REVISION: &str = "trilby.dev/sidecar-revision";

/// Name of the `ConfigMap` that holds the [`Images`], in the control plane's namespace.
pub const IMAGES_CONFIG_MAP: &str = "dapr-sidecar-images";

/// Key of the image for pods that select no known revision.
const DEFAULT: &str = "default";

/// The images that pods may get, by revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Images(pub BTreeMap<String, String>);

/// Returns the revision of an image reference, or a hash of any other text.
pub fn revision(image: &str) -> String {
    let mut hasher = FnvHasher::default();
    hasher.write(image.as_bytes());
    let hash = hasher.finish();
    format!("{:010x}", (hash ^ (hash >> 40)) & 0xff_ffff_ffff)
}

/// Returns the revision that a value of the [`REVISION`] annotation selects.
pub fn selected_revision(annotation: &str) -> &str {
    annotation
        .split_once('.')
        .map_or(annotation, |(revision, _)| revision)
}

impl Images {
    /// Returns the state in which all pods get `image`.
    pub fn only(image: &str) -> Self {
        Self([(DEFAULT.to_owned(), image.to_owned())].into()).with(image)
    }

    /// Adds the revision of `image`.
    #[must_use]
    pub fn with(mut self, image: &str) -> Self {
        self.0.insert(revision(image), image.to_owned());
        self
    }

    /// Returns the image for pods that select no known revision. Returns `None` until the rollout
    /// controller has started for the first time.
    pub fn default_image(&self) -> Option<&str> {
        self.0.get(DEFAULT).map(String::as_str)
    }

    /// Returns true if some pods may get `image`.
    pub fn contains(&self, image: &str) -> bool {
        self.0.values().any(|known| known == image)
    }

    /// Returns the image for a pod. `annotation` is the pod's [`REVISION`] annotation, and
    /// `configured` is the image of the Helm release.
    pub fn select<'a>(&'a self, annotation: Option<&str>, configured: &'a str) -> &'a str {
        let selected = annotation.and_then(|value| self.0.get(selected_revision(value)));
        let selected = selected.map(String::as_str);
        selected
            .or_else(|| self.default_image())
            .unwrap_or(configured)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pods_that_select_the_new_revision_get_the_new_image() {
        let images = Images::only("daprd:1").with("daprd:2");
        let select = |annotation: Option<&str>| images.select(annotation, "daprd:2");
        assert_eq!(select(None), "daprd:1");
        assert_eq!(
            select(Some(&format!("{}.a", revision("daprd:2")))),
            "daprd:2"
        );
        assert_eq!(select(Some(&revision("daprd:0"))), "daprd:1");
        assert_eq!(select(Some("evil:1")), "daprd:1");
        assert_eq!(Images::default().select(None, "daprd:2"), "daprd:2");
    }

    /// Pod templates store revisions, so the hash must be the same in every release.
    #[test]
    fn revision_is_stable() {
        assert_eq!(revision(""), "e484e9d1b9");
    }
}
