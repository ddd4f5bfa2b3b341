//! Updates the CRDs to this release. Runs once, on the leader only.

use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt};
use serde_json::json;
use tracing::Instrument;
use trilby_crds::update::{CrdPlan, plan};
use trilby_operator_core::service::FIELD_MANAGER;
use trilby_runtime::{Backoff, chain, reconcile_span};

type Api = kube::Api<CustomResourceDefinition>;

/// Minimum and maximum delay before a retry.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_mins(10)];

/// Applies missing or outdated CRDs, and retries on failure. `namespace` is the control plane
/// namespace, where the conversion webhook runs.
///
/// The CRD definitions are built in memory only if an update is needed. Most starts need no update,
/// so this saves memory.
pub(crate) async fn run(client: Client, namespace: String) {
    let api = Api::all(client);
    if are_current(&api).await {
        return;
    }
    match trilby_crds::definitions(&namespace) {
        Ok(desired) => update(&api, &desired).await,
        Err(error) => tracing::error!(error = chain(&error), "failed to generate CRDs"),
    }
}

/// Returns true if all CRDs are annotated with this release. A CRD that cannot be read counts as
/// outdated.
async fn are_current(api: &Api) -> bool {
    for name in trilby_crds::names() {
        let existing = api.get_metadata(&name).await;
        let existing = existing.inspect_err(|error| {
            tracing::debug!(name, error = chain(error), "failed to read CRD");
        });
        let version = existing.as_ref().ok().map(ResourceExt::annotations);
        let version =
            version.and_then(|annotations| annotations.get(trilby_crds::VERSION_ANNOTATION));
        if version.is_none_or(|version| version != trilby_crds::VERSION) {
            return false;
        }
    }
    true
}

/// Applies all CRDs, and starts over if applying a CRD fails. CRDs that were already updated are
/// left unchanged.
async fn update(api: &Api, desired: &[CustomResourceDefinition]) {
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    let mut is_logged = false;
    while let Err(error) = apply_all(api, desired).await {
        // Log only once: without RBAC permission, every retry fails and the CRDs stay as they are.
        if !std::mem::replace(&mut is_logged, true) {
            let error = chain(&error);
            tracing::warn!(error, "failed to update CustomResourceDefinition; retrying");
        }
        backoff.wait().await;
    }
}

async fn apply_all(api: &Api, desired: &[CustomResourceDefinition]) -> Result<(), kube::Error> {
    let mut result = Ok(());
    for crd in desired {
        let span = reconcile_span("crd", crd.name_any());
        result = result.and(apply(api, crd).instrument(span).await);
    }
    result
}

async fn apply(api: &Api, desired: &CustomResourceDefinition) -> Result<(), kube::Error> {
    let name = desired.name_any();
    let existing = api.get_opt(&name).await?.map(|crd| json!(crd));
    match plan(existing.as_ref(), &json!(desired)) {
        CrdPlan::Keep => {}
        CrdPlan::KeepUnknownField(field) => tracing::warn!(
            field,
            "not updating CustomResourceDefinition {name}: it has a field that this release does \
             not know"
        ),
        CrdPlan::Apply => {
            let params = PatchParams::apply(FIELD_MANAGER).force();
            api.patch(&name, &params, &Patch::Apply(desired)).await?;
            tracing::info!("updated CustomResourceDefinition {name} to this release");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use trilby_fake_kube::{ApiServer, Reaction};

    use super::*;

    const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

    /// Runs the update and returns the CRD name of each patch request, successful or not.
    async fn applied(server: &ApiServer) -> Vec<String> {
        run(server.client(), "elsewhere".to_owned()).await;
        let requests = server.take_requests().into_iter();
        let patches = requests.filter(|request| request.method == "PATCH");
        patches
            .map(|request| request.path.replace(&format!("{CRDS}/"), ""))
            .collect()
    }

    #[tokio::test]
    async fn applies_missing_crds_with_webhook_in_own_namespace() {
        let server = ApiServer::new();
        assert_eq!(applied(&server).await, trilby_crds::names());
        let crd = server
            .get(&format!("{CRDS}/subscriptions.dapr.io"))
            .unwrap();
        let client_config = &crd["spec"]["conversion"]["webhook"]["clientConfig"];
        assert_eq!(client_config["service"]["namespace"], "elsewhere");
    }

    #[tokio::test]
    async fn skips_crds_of_this_release() {
        let server = ApiServer::new();
        server.put(
            CRDS,
            json!(trilby_crds::definitions("elsewhere").unwrap()[0]),
        );
        assert_eq!(applied(&server).await, trilby_crds::names()[1..]);
    }

    #[tokio::test(start_paused = true)]
    async fn retries_rejected_update() {
        let server = ApiServer::new();
        let patches = AtomicUsize::new(0);
        server.react(move |request| {
            let is_refused =
                request.method == "PATCH" && patches.fetch_add(1, Ordering::Relaxed) < 3;
            is_refused.then_some(Reaction::Respond(403, json!({"code": 403})))
        });
        assert_eq!(applied(&server).await.len(), trilby_crds::names().len() + 3);
    }
}
