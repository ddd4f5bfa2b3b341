//! Updates the webhook settings in the API server: the CA bundles, and the address of the
//! conversion webhook.

use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Client, api::Patch};
use serde_json::{Value, json};
use trilby_identity::TrustAnchors;
use trilby_k8s::{is_missing, keep_ca_bundle, webhook_patch};
use trilby_runtime::Target;

/// Name of the Subscription CRD.
const SUBSCRIPTIONS: &str = "subscriptions.dapr.io";

/// Name of the `ValidatingWebhookConfiguration` that the Helm chart creates.
const VALIDATION: &str = "dapr-resource-validation";

/// Keeps the CA bundle in the Subscription CRD in sync with the trust anchors. Never returns.
///
/// `ready` is set once the bundle is written. `ready` is also set if the CRD does not exist,
/// because there are then no Subscriptions to convert.
pub(crate) async fn update_conversion(
    client: Client,
    namespace: String,
    anchors: TrustAnchors,
    ready: Target,
) {
    let patch = |bundle: String| conversion_patch(&namespace, &bundle);
    let on_attempt = |result: Result<(), &kube::Error>| {
        if result.err().is_none_or(is_missing) {
            ready.ready();
        }
    };
    keep_ca_bundle::<CustomResourceDefinition>(client, SUBSCRIPTIONS, anchors, patch, on_attempt)
        .await;
}

/// Keeps the CA bundle of the validating webhook in sync with the trust anchors. Never returns.
pub(crate) async fn update_validation(client: Client, anchors: TrustAnchors) {
    keep_ca_bundle::<ValidatingWebhookConfiguration>(
        client,
        VALIDATION,
        anchors,
        webhook_patch,
        |_| (),
    )
    .await;
}

/// Builds the patch that sets the CA bundle in the CRD. The patch also sets the webhook's Service.
/// A manually applied CRD may name no Service, or the Service of another installation.
fn conversion_patch(namespace: &str, bundle: &str) -> Patch<Value> {
    let name = trilby_crds::CONVERSION_SERVICE;
    let path = "/convert";
    let service = json!({"namespace": namespace, "name": name, "path": path});
    let client_config = json!({"service": service, "caBundle": bundle});
    let conversion = json!({"webhook": {"clientConfig": client_config}});
    Patch::Merge(json!({"spec": {"conversion": conversion}}))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rstest::rstest;
    use trilby_k8s::testing::scripted_api;
    use trilby_runtime::Health;

    use super::*;

    #[rstest]
    #[case::written(200, true)]
    #[case::nothing_to_convert(404, true)]
    #[case::forbidden(403, false)]
    #[tokio::test(start_paused = true)]
    async fn ready_once_ca_bundle_is_written_or_crd_is_missing(
        #[case] code: u16,
        #[case] is_ready: bool,
    ) {
        let script = scripted_api(move |_, _| (code, json!({"code": code})));
        let certified = rcgen::generate_simple_self_signed(vec!["root".into()]).unwrap();
        let bundle = trilby_identity_core::TrustBundle::from_pem(certified.cert.pem()).unwrap();
        let anchors = TrustAnchors::fixed(bundle).unwrap();
        let health = Health::default();
        let namespace = "elsewhere".to_owned();
        let ready = health.target("webhook");
        let updating = update_conversion(script.client(), namespace, anchors, ready);
        let result = tokio::time::timeout(Duration::from_secs(1), updating).await;
        assert!(result.is_err());
        assert_eq!(health.is_healthy(), is_ready);
        let patch = script.bodies().into_iter().find(Value::is_object).unwrap();
        let client_config = &patch["spec"]["conversion"]["webhook"]["clientConfig"];
        assert_eq!(client_config["service"]["namespace"], "elsewhere");
    }
}
