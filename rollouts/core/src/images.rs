//! Determines the images that pods can get.

use std::collections::{BTreeMap, BTreeSet};

use trilby_crds::sidecar_rollout::{SidecarRolloutStatus, WorkloadNote, WorkloadRef};
use trilby_model::rollout::{Images, Scope};

use crate::{
    attempt::Attempt,
    census::Census,
    cluster::Cluster,
    outcome::{is_gate_failure, is_of_namespace},
    round::Round,
    settings::Settings,
};

/// Number of kept images above which those of deleted apps are removed, to bound the `ConfigMap`.
const MAX_KEPT: usize = 1000;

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
    // If the ConfigMap is lost during a rollout, its image must not become the default.
    let is_rolling_out = status.image == *image && status.default_image != *image;
    let default = if is_rolling_out {
        &status.default_image
    } else {
        settings.previous_image.as_ref().unwrap_or(image)
    };
    Images::only(default).with(image)
}

/// Returns the images after a round. If the rollout `is_complete`, the new image becomes the default.
///
/// An app that has failed a health gate keeps its image. Otherwise, the new default would break it
/// as soon as one of its pods is replaced.
pub(crate) fn next(
    round: Round<'_>,
    attempt: &Attempt,
    census: &Census<'_>,
    is_complete: bool,
) -> Images {
    let Some(image) = &round.settings.image else {
        return Images::default();
    };
    let mut kept = still_kept(round, census, is_complete);
    // A namespace keeps its image until a retry of it is complete. Without a verified workload there
    // was no retry, as after a restore in which the apps are not back yet.
    if is_complete && attempt.verified > 0 {
        kept.retain(|key, _| *key != Scope::namespace(namespace_of(key)).key());
    }
    let failures = attempt.excluded.iter().filter(|note| is_gate_failure(note));
    for (key, earlier) in failures.filter_map(|failure| to_keep(round, attempt, failure)) {
        kept.entry(key).or_insert_with(|| earlier.to_owned());
    }
    let mut images = if is_complete {
        Images::only(image)
    } else {
        round.images.clone()
    };
    if images.default_image() == Some(image.as_str()) {
        kept.retain(|_, earlier| earlier != image);
    }
    for (key, _) in round.images.kept() {
        images.0.remove(key);
    }
    images.0.extend(kept);
    images
}

/// Returns the key of a failed app or namespace, and the image that it had before.
fn to_keep<'a>(
    round: Round<'a>,
    attempt: &Attempt,
    failure: &'a WorkloadNote,
) -> Option<(String, &'a str)> {
    let owner = &failure.workload;
    if is_of_namespace(failure) {
        let scope = Scope::namespace(&owner.namespace);
        return Some((scope.key(), round.images.select(scope, None)?));
    }
    let mut restarts = attempt.restarts.iter();
    let annotation = match restarts.find(|restart| restart.workload == *owner) {
        Some(restart) => restart.previous_annotation.as_deref(),
        None => round.cluster.workload(owner)?.annotation.as_deref(),
    };
    Some((
        round.app_of(owner)?.key(),
        round.image_of(owner, annotation)?,
    ))
}

/// Returns the kept images of the apps that have not moved to the new image since they failed.
///
/// A deleted app keeps its image until the next image becomes the default, because it may be
/// restored from a backup.
fn still_kept(
    round: Round<'_>,
    census: &Census<'_>,
    is_complete: bool,
) -> BTreeMap<String, String> {
    let kept = round.images.kept();
    let mut kept: BTreeMap<_, _> = kept
        .map(|(key, image)| (key.clone(), image.clone()))
        .collect();
    let keys = round.images.kept().map(|(key, _)| key);
    let namespaces: BTreeSet<&str> = keys.map(|key| namespace_of(key)).collect();
    let key_of = |owner: &WorkloadRef| {
        namespaces.get(owner.namespace.as_str())?;
        Some(round.app_of(owner)?.key())
    };
    let outdated = census.awaited().chain(census.held.keys());
    let outdated: BTreeSet<String> = outdated.filter_map(key_of).collect();
    for key in census.updated.iter().filter_map(key_of) {
        if !outdated.contains(&key) {
            kept.remove(&key);
        }
    }
    if (is_complete && !round.is_image_default()) || kept.len() > MAX_KEPT {
        let existing: BTreeSet<String> = namespaces
            .iter()
            .flat_map(|namespace| keys_in(round.cluster, namespace))
            .collect();
        kept.retain(|key, _| existing.contains(key));
    }
    kept
}

fn namespace_of(key: &str) -> &str {
    key.split_once('.').map_or(key, |(namespace, _)| namespace)
}

/// Returns the keys of a namespace and of all apps in it.
fn keys_in<'a>(cluster: &'a Cluster, namespace: &'a str) -> impl Iterator<Item = String> {
    let workloads = cluster.workloads(namespace);
    let apps =
        workloads.map(move |(_, workload)| Scope::app(namespace, workload.app_id.as_deref()));
    apps.chain([Scope::namespace(namespace)]).map(Scope::key)
}
