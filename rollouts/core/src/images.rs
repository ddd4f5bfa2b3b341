//! Determines the images that pods can get.

use trilby_crds::sidecar_rollout::SidecarRolloutStatus;
use trilby_model::rollout::{Images, revision, selected_revision};

use crate::{cluster::Cluster, settings::Settings};

/// Returns the current images, completed by the default image and the image to roll out.
pub(crate) fn desired(
    cluster: &Cluster,
    settings: &Settings,
    status: &SidecarRolloutStatus,
) -> Images {
    let Some(image) = &settings.image else {
        return Images::default();
    };
    if let Some(known) = cluster.images()
        && known.default_image().is_some()
    {
        return known.clone().with(image);
    }
    // If the ConfigMap is emptied during a rollout, its image must not become the default.
    let is_rolling_out = status.image == *image && status.default_image != *image;
    let default = if is_rolling_out {
        &status.default_image
    } else {
        settings.previous_image.as_ref().unwrap_or(image)
    };
    Images::only(default).with(image)
}

/// Returns true if a value of the revision annotation selects `image`.
pub(crate) fn selects(annotation: Option<&str>, image: &str) -> bool {
    annotation.is_some_and(|annotation| selected_revision(annotation) == revision(image))
}
