//! Checks that admission follows the watched Components, and needs no call to the API server.

use futures::{StreamExt, stream};
use serde_json::{Value, json};
use trilby_injector::{Metrics, profiles::Profiles};
use trilby_k8s::Event;
use trilby_model::NamespacedName;
use trilby_sidecar::shared::ComponentProfile;

use crate::common::{kubernetes, response_for_mode, review, webhook};

/// Returns the response for a pod in the namespace `default` that names a shared mode.
async fn response(profiles: &Profiles<ComponentProfile>) -> Value {
    let unused = kubernetes(|call| unreachable!("admission called {}", call.line));
    let mut webhook = webhook(unused, true, Metrics::default());
    webhook.profiles = profiles.clone();
    response_for_mode(webhook, review(&[]), "shared-deployment").await
}

/// Returns the cache after it has listed a Component with a consumer ID for each pod.
async fn listed(namespace: &'static str) -> Profiles<ComponentProfile> {
    let api = kubernetes(move |_| {
        let metadata = json!([{"name": "consumerID", "value": "{podName}"}]);
        let spec = json!({"type": "pubsub.redis", "metadata": metadata});
        let bus = json!({"metadata": {"name": "bus", "namespace": namespace}, "spec": spec});
        Some(json!({"metadata": {"resourceVersion": "1"}, "items": [bus]}))
    });
    let profiles = Profiles::default();
    let list = api.component_profiles("").take(1);
    profiles.clone().follow(list).await;
    profiles
}

#[tokio::test]
async fn rejects_a_pod_until_the_component_is_fixed() {
    let profiles = listed("default").await;
    let rejected = response(&profiles).await;
    assert_eq!(rejected["allowed"], false);
    let message = rejected["status"]["message"].as_str().unwrap();
    assert!(
        message.contains("{podName} gives each sidecar"),
        "{message}"
    );
    let is_revealed = message.contains("bus") || message.contains("consumerID");
    assert!(!is_revealed, "the caller is not authenticated: {message}");

    let fixed = Event::Apply((NamespacedName::new("default", "bus"), None));
    profiles.clone().follow(stream::iter([Some(fixed)])).await;
    assert_eq!(response(&profiles).await["allowed"], true);
}

#[tokio::test]
async fn ignores_components_of_other_namespaces() {
    assert_eq!(response(&listed("shop").await).await["allowed"], true);
}
