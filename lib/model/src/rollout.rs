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

/// Pod annotation in which Trilby records the daprd image that it chose. A later webhook can rewrite
/// the image of the container, for example to add a digest or the address of a mirror.
pub const CHOSEN_IMAGE: &str = "trilby.dev/chosen-sidecar-image";

/// Name of the `ConfigMap` that holds the [`Images`], in the control plane's namespace.
pub const IMAGES_CONFIG_MAP: &str = "dapr-sidecar-images";

/// Key of the image for pods that select no known revision.
const DEFAULT: &str = "default";

/// The images that pods may get. A key is a revision, `default`, or the [`Scope::key`] of an app or
/// a namespace that keeps an earlier image because it failed with a later one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Images(pub BTreeMap<String, String>);

/// An app, or all apps of a namespace.
#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    /// The namespace.
    pub namespace: &'a str,
    /// Value of the annotation `dapr.io/app-id`, or `None` for the whole namespace.
    pub app_id: Option<&'a str>,
}

impl<'a> Scope<'a> {
    /// Returns the scope of the pods that have this value of the annotation `dapr.io/app-id`.
    pub fn app(namespace: &'a str, app_id: Option<&'a str>) -> Self {
        Self {
            namespace,
            app_id: Some(app_id.unwrap_or_default()),
        }
    }

    /// Returns the scope of all apps in a namespace.
    pub const fn namespace(namespace: &'a str) -> Self {
        Self {
            namespace,
            app_id: None,
        }
    }

    /// Returns the scope's key in the [`Images`]. The key contains a dot, so no annotation can select
    /// it. The app ID is hashed, because an annotation can contain characters that a key cannot.
    pub fn key(self) -> String {
        let app = self.app_id.map_or_else(|| "all".to_owned(), revision);
        format!("{}.{app}", self.namespace)
    }
}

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

    /// Returns the image for a pod of an app. `annotation` is the pod's [`REVISION`] annotation.
    /// Returns `None` until the rollout controller has started for the first time.
    pub fn select(&self, app: Scope<'_>, annotation: Option<&str>) -> Option<&str> {
        annotation
            .and_then(|value| self.0.get(selected_revision(value)))
            .or_else(|| self.0.get(&app.key()))
            .or_else(|| self.0.get(&Scope::namespace(app.namespace).key()))
            .map(String::as_str)
            .or_else(|| self.default_image())
    }

    /// Returns the key and the image of each [`Scope`] that keeps an earlier image.
    pub fn kept(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter(|(key, _)| key.contains('.'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pods_that_select_the_new_revision_get_the_new_image() {
        let images = Images::only("daprd:1").with("daprd:2");
        let app = Scope::app("shop", Some("cart"));
        let select = |annotation: Option<&str>| images.select(app, annotation).unwrap();
        assert_eq!(select(None), "daprd:1");
        assert_eq!(
            select(Some(&format!("{}.a", revision("daprd:2")))),
            "daprd:2"
        );
        assert_eq!(select(Some(&revision("daprd:0"))), "daprd:1");
        assert_eq!(select(Some("evil:1")), "daprd:1");
        assert_eq!(Images::default().select(app, None), None);
    }

    #[test]
    fn kept_image_applies_only_to_its_scope_and_yields_to_a_revision() {
        let cart = Scope::app("shop", Some("cart"));
        let mut images = Images::only("daprd:3");
        images.0.insert(cart.key(), "daprd:1".into());
        let bank = Scope::namespace("bank");
        images.0.insert(bank.key(), "daprd:2".into());
        let select = |app, annotation: Option<&str>| images.select(app, annotation).unwrap();
        assert_eq!(select(cart, None), "daprd:1");
        assert_eq!(select(cart, Some(&revision("daprd:3"))), "daprd:3");
        assert_eq!(select(Scope::app("bank", Some("cart")), None), "daprd:2");
        let other = Scope::app("shop", Some("other"));
        assert_eq!(select(other, Some(&cart.key())), "daprd:3");
    }

    #[test]
    fn reads_and_writes_the_frozen_config_map() {
        let sample = include_str!("../tests/samples/sidecar-images-d18fd350.json");
        let stored = Images(serde_json::from_str(sample).unwrap());
        let cart = Scope::app("shop", Some("cart"));
        let bank = Scope::namespace("bank");
        let other = Scope::app("shop", Some("other"));
        assert_eq!(stored.select(other, None), Some("daprd:1.18.12"));
        assert_eq!(stored.select(cart, None), Some("daprd:1.18.10"));
        assert_eq!(stored.select(bank, None), Some("daprd:1.18.11"));
        assert_eq!(
            stored.select(cart, Some("03bf6fb338.1")),
            Some("daprd:1.18.13")
        );

        let mut written = Images::only("daprd:1.18.12").with("daprd:1.18.13");
        written.0.insert(cart.key(), "daprd:1.18.10".into());
        written.0.insert(bank.key(), "daprd:1.18.11".into());
        assert_eq!(written, stored, "see docs/reference/formats.md");
    }

    /// Pod templates store revisions, so the hash must be the same in every release.
    #[test]
    fn revision_is_stable() {
        assert_eq!(revision(""), "e484e9d1b9");
    }
}
