//! Tells the API server which trust anchors vouch for the webhooks, and where conversions are made.

use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::Patch;
use kube::{Api, Client};
use serde_json::{Value, json};
use trilby_identity::TrustAnchors;
use trilby_k8s::{is_missing, keep_ca_bundle, webhook_patch};
use trilby_runtime::Target;

/// The CRD of Subscriptions.
const SUBSCRIPTIONS: &str = "subscriptions.dapr.io";

/// What the chart makes.
const VALIDATION: &str = "dapr-resource-validation";

/// Keeps the trust anchors in the CRD of Subscriptions, for ever. `ready` is set as soon as they
/// are there; a cluster without the CRD has nothing to convert.
pub(crate) async fn update_conversion(
    client: Client,
    namespace: String,
    anchors: TrustAnchors,
    ready: Target,
) {
    let api = Api::<CustomResourceDefinition>::all(client);
    let patch = |bundle: String| conversion_patch(&namespace, &bundle);
    let on_attempt = |result: Result<(), &kube::Error>| {
        if result.err().is_none_or(is_missing) {
            ready.ready();
        }
    };
    keep_ca_bundle(api, SUBSCRIPTIONS, anchors, patch, on_attempt).await;
}

/// Keeps the trust anchors in the configuration of the validating webhook, for ever.
pub(crate) async fn update_validation(client: Client, anchors: TrustAnchors) {
    let api = Api::<ValidatingWebhookConfiguration>::all(client);
    keep_ca_bundle(api, VALIDATION, anchors, webhook_patch, |_| ()).await;
}

/// The place goes along: a CRD that was applied by hand has none, or that of another installation.
fn conversion_patch(namespace: &str, bundle: &str) -> Patch<Value> {
    let (name, path) = (trilby_crds::CONVERSION_SERVICE, "/convert");
    let service = json!({"namespace": namespace, "name": name, "path": path});
    let client_config = json!({"service": service, "caBundle": bundle});
    let conversion = json!({"webhook": {"clientConfig": client_config}});
    Patch::Merge(json!({"spec": {"conversion": conversion}}))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rstest::rstest;
    use trilby_k8s::testing::answers;
    use trilby_runtime::Health;

    use super::*;

    #[rstest]
    #[case::written(200, true)]
    #[case::nothing_to_convert(404, true)]
    #[case::refused(403, false)]
    #[tokio::test(start_paused = true)]
    async fn conversions_are_ready_when_the_api_server_trusts_them(
        #[case] code: u16,
        #[case] is_ready: bool,
    ) {
        let script = answers(move |_, _| (code, json!({"code": code})));
        let certified = rcgen::generate_simple_self_signed(vec!["root".into()]).unwrap();
        let bundle = trilby_identity_core::TrustBundle::from_pem(certified.cert.pem()).unwrap();
        let (anchors, health) = (TrustAnchors::fixed(bundle).unwrap(), Health::default());
        let (namespace, ready) = ("elsewhere".to_owned(), health.target("webhook"));
        let updating = update_conversion(script.client(), namespace, anchors, ready);
        let ended = tokio::time::timeout(Duration::from_secs(1), updating).await;
        assert!(ended.is_err());
        assert_eq!(health.is_healthy(), is_ready);
        let client_config = &script.bodies()[0]["spec"]["conversion"]["webhook"]["clientConfig"];
        assert_eq!(client_config["service"]["namespace"], "elsewhere");
    }
}
