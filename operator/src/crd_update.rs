//! Brings the CRDs up to this release. Only the leader does, once.

use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt};
use serde_json::json;
use trilby_crds::update::{CrdPlan, plan};
use trilby_operator_core::service::FIELD_MANAGER;
use trilby_runtime::{Backoff, chain};

type Api = kube::Api<CustomResourceDefinition>;

/// The first and the longest wait after a failure.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_mins(10)];

/// Applies what is missing or older, and tries again what failed. Conversions are made in the
/// namespace of the control plane. Most starts find nothing to do, and don't need the memory that
/// these take.
pub(crate) async fn run(client: Client, namespace: String) {
    let api = Api::all(client);
    if are_current(&api).await {
        return;
    }
    match trilby_crds::definitions(&namespace) {
        Ok(ours) => update(&api, &ours).await,
        Err(error) => tracing::error!(error = chain(&error), "cannot generate the CRDs"),
    }
}

/// Whether all are annotated with this release. What cannot be told is not so.
async fn are_current(api: &Api) -> bool {
    for name in trilby_crds::names() {
        let existing = api.get_metadata(&name).await;
        let version = existing.as_ref().ok().map(ResourceExt::annotations);
        let version = version.and_then(|it| it.get(trilby_crds::VERSION_ANNOTATION));
        if version.is_none_or(|version| version != trilby_crds::VERSION) {
            return false;
        }
    }
    true
}

/// Goes through all again if one failed: what is done is kept.
async fn update(api: &Api, ours: &[CustomResourceDefinition]) {
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    let mut is_logged = false;
    while let Err(error) = apply_all(api, ours).await {
        // Once: without the right to it, they stay as they are.
        if !std::mem::replace(&mut is_logged, true) {
            let error = chain(&error);
            tracing::warn!(error, "cannot update a CustomResourceDefinition; retrying");
        }
        backoff.wait().await;
    }
}

async fn apply_all(api: &Api, ours: &[CustomResourceDefinition]) -> Result<(), kube::Error> {
    let mut result = Ok(());
    for crd in ours {
        result = result.and(apply(api, crd).await);
    }
    result
}

async fn apply(api: &Api, ours: &CustomResourceDefinition) -> Result<(), kube::Error> {
    let name = ours.name_any();
    let existing = api.get_opt(&name).await?.map(|it| json!(it));
    match plan(existing.as_ref(), &json!(ours)) {
        CrdPlan::Keep => {}
        CrdPlan::KeepUnknownField(field) => tracing::warn!(
            field,
            "CustomResourceDefinition {name} has a field that this release does not know; keeping it"
        ),
        CrdPlan::Apply => {
            let params = PatchParams::apply(FIELD_MANAGER).force();
            api.patch(&name, &params, &Patch::Apply(ours)).await?;
            tracing::info!("updated CustomResourceDefinition {name} to this release");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use trilby_faults::{ApiServer, Reaction};

    use super::*;

    const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

    /// Names of the definitions that were applied, or would have been.
    async fn applied(server: &ApiServer) -> Vec<String> {
        run(server.client(), "elsewhere".to_owned()).await;
        let requests = server.take_requests().into_iter();
        let patches = requests.filter(|it| it.method == "PATCH");
        patches
            .map(|it| it.path.replace(&format!("{CRDS}/"), ""))
            .collect()
    }

    #[tokio::test]
    async fn what_is_missing_is_applied_with_conversions_at_home() {
        let server = ApiServer::new();
        assert_eq!(applied(&server).await, trilby_crds::names());
        let crd = server
            .get(&format!("{CRDS}/subscriptions.dapr.io"))
            .unwrap();
        let client_config = &crd["spec"]["conversion"]["webhook"]["clientConfig"];
        assert_eq!(client_config["service"]["namespace"], "elsewhere");
    }

    #[tokio::test]
    async fn what_is_of_this_release_is_kept() {
        let server = ApiServer::new();
        server.put(
            CRDS,
            json!(trilby_crds::definitions("elsewhere").unwrap()[0]),
        );
        assert_eq!(applied(&server).await, trilby_crds::names()[1..]);
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_refused_is_tried_again() {
        let (server, patches) = (ApiServer::new(), AtomicUsize::new(0));
        server.react(move |request| {
            let is_refused =
                request.method == "PATCH" && patches.fetch_add(1, Ordering::Relaxed) < 3;
            is_refused.then_some(Reaction::Answer(403, json!({"code": 403})))
        });
        assert_eq!(applied(&server).await.len(), trilby_crds::names().len() + 3);
    }
}
