//! Runs the actions of a decision.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::{
    Api, Client, Resource,
    api::{DeleteParams, DynamicObject, ObjectMeta, Patch, PatchParams, PostParams},
};
use trilby_crds::sidecar_rollout::WorkloadRef;
use trilby_k8s::is_missing;
use trilby_model::rollout::{IMAGES_CONFIG_MAP, Images};
use trilby_rollouts_core::{Action, Rejection};
use trilby_runtime::chain;

/// Field manager of the controller's writes. Tools such as Argo CD can ignore the fields that it owns.
const FIELD_MANAGER: &str = "trilby-rollouts";
/// Name of the chart's empty `ConfigMap` that owns the one with the images. The images are not in
/// the chart, because `kubectl replace` would erase them, but they must not outlive the feature.
const IMAGES_OWNER: &str = "dapr-sidecar-rollouts";
/// HTTP statuses with which admission control and RBAC refuse a request.
const REJECTIONS: [u16; 3] = [400, 403, 422];

/// The results of the actions of one round.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The definite results of the patches of workloads.
    pub(crate) annotations: BTreeMap<WorkloadRef, Result<(), Rejection>>,
    pub(crate) images_error: Option<Rejection>,
    pub(crate) completion: Completion,
}

/// Indicates whether all actions of a round have succeeded.
#[derive(Default)]
pub(crate) enum Completion {
    #[default]
    Full,
    /// An action has failed, so the round must be repeated.
    Partial,
}

/// Runs all actions, even if some fail. `namespace` is the control plane's namespace.
pub(crate) async fn run(client: &Client, namespace: &str, actions: Vec<Action>) -> Outcome {
    let mut outcome = Outcome::default();
    for action in actions {
        let result = run_one(client, namespace, &action).await;
        match &result {
            Ok(()) => tracing::debug!(?action, "ran an action"),
            Err(error) => {
                tracing::warn!(error = chain(error), ?action, "failed to run action");
                outcome.completion = Completion::Partial;
            }
        }
        if let (Action::WriteImages(_), Err(error)) = (&action, &result) {
            outcome.images_error = Some(match error {
                kube::Error::Api(status) => Rejection::new(&status.message),
                other => Rejection::new(&other.to_string()),
            });
        }
        let definite = match result {
            Ok(()) => Some(Ok(())),
            Err(kube::Error::Api(status)) if REJECTIONS.contains(&status.code) => {
                Some(Err(Rejection::new(&status.message)))
            }
            Err(_) => None,
        };
        if let (Action::Patch { workload, .. }, Some(result)) = (action, definite) {
            outcome.annotations.insert(workload, result);
        }
    }
    outcome
}

async fn run_one(client: &Client, control_plane: &str, action: &Action) -> kube::Result<()> {
    match action {
        Action::WriteImages(images) => {
            write_images(Api::namespaced(client.clone(), control_plane), images).await
        }
        Action::Patch {
            workload,
            resource,
            name,
            patch,
        } => {
            let api = Api::<DynamicObject>::namespaced_with(
                client.clone(),
                &workload.namespace,
                &(*resource).into(),
            );
            let params = PatchParams {
                field_manager: Some(FIELD_MANAGER.to_owned()),
                ..PatchParams::default()
            };
            api.patch(name, &params, &Patch::Merge(patch))
                .await
                .map(drop)
        }
        Action::DeletePod(pod) => {
            let pods = Api::<Pod>::namespaced(client.clone(), &pod.namespace);
            match pods.delete(&pod.name, &DeleteParams::default()).await {
                Err(error) if !is_missing(&error) => Err(error),
                _ => Ok(()),
            }
        }
    }
}

async fn write_images(api: Api<ConfigMap>, images: &Images) -> kube::Result<()> {
    let data = Some(images.0.clone());
    let params = PostParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    };
    if let Some(stored) = api.get_opt(IMAGES_CONFIG_MAP).await? {
        let updated = ConfigMap { data, ..stored };
        return api
            .replace(IMAGES_CONFIG_MAP, &params, &updated)
            .await
            .map(drop);
    }
    let owner = api.get(IMAGES_OWNER).await?;
    let metadata = ObjectMeta {
        name: Some(IMAGES_CONFIG_MAP.to_owned()),
        owner_references: Some(owner.owner_ref(&()).into_iter().collect()),
        ..ObjectMeta::default()
    };
    let created = ConfigMap {
        metadata,
        data,
        ..ConfigMap::default()
    };
    api.create(&params, &created).await.map(drop)
}
