//! Deletes the outputs of an `OpenFunction` revision from the store later than its triggers.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, api::ListParams};
use tokio::time::{sleep, timeout};
use trilby_operator_core::{
    function_outputs::{OUTPUT_RETENTION, is_output_of},
    resource::Resource,
};
use trilby_runtime::{BoxError, chain};

use crate::resource_log::log_resource;
use crate::store::Store;

/// Timeout for reading a pod. It is short, because a trigger must close before its pods exit.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Removes a deleted Component from `store`. If it is an output of the pods that match the label
/// selector `pods`, first waits until their running events have finished.
pub(crate) async fn delete_after_triggers(
    client: &Client,
    store: &Store,
    component: Resource,
    pods: String,
) {
    match is_output(client, &component, &pods).await {
        Ok(true) => sleep(OUTPUT_RETENTION).await,
        Ok(false) => {}
        Err(error) => log_resource!(
            warn,
            component,
            error = chain(&*error),
            "failed to read the function's pod; its running events may fail"
        ),
    }
    let current = store.get(component.namespace(), component.name());
    if current.is_some_and(|current| !component.is_replaced_by(&current)) {
        store.delete(&component);
    }
}

async fn is_output(client: &Client, component: &Resource, pods: &str) -> Result<bool, BoxError> {
    let api = Api::<Pod>::namespaced(client.clone(), component.namespace());
    // All pods of a revision have the same context.
    let params = ListParams::default().labels(pods).limit(1);
    let pods = timeout(READ_TIMEOUT, api.list(&params)).await??;
    Ok(pods.iter().any(|pod| is_output_of(pod, component.name())))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;
    use tokio::time::Instant;
    use trilby_k8s::testing::scripted_api;
    use trilby_model::Kind;

    use super::*;

    fn component(name: &str, uid: &str) -> Resource {
        let metadata = json!({"name": name, "namespace": "n", "uid": uid});
        Resource::new(Kind::Component, json!({"metadata": metadata})).unwrap()
    }

    fn client(status: u16) -> Client {
        let context = json!({"outputs": {"ledger": {"componentName": "output"}}});
        let env = json!([{"name": "FUNC_CONTEXT", "value": context.to_string()}]);
        let pod = json!({"spec": {"containers": [{"name": "function", "env": env}]}});
        scripted_api(move |_, _| (status, json!({"metadata": {}, "items": [pod]}))).client()
    }

    #[rstest]
    #[case::output("output", 200, OUTPUT_RETENTION)]
    #[case::trigger("trigger", 200, Duration::ZERO)]
    #[case::unreadable_pods("output", 403, Duration::ZERO)]
    #[tokio::test(start_paused = true)]
    async fn only_an_output_stays(#[case] name: &str, #[case] status: u16, #[case] time: Duration) {
        let store = Store::new(Kind::Component);
        store.apply(component(name, "1"));
        let start = Instant::now();
        delete_after_triggers(&client(status), &store, component(name, "1"), "a=b".into()).await;
        assert_eq!(start.elapsed(), time);
        assert!(store.resources().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn new_component_with_the_same_name_is_kept() {
        let client = client(200);
        let store = Store::new(Kind::Component);
        store.apply(component("output", "1"));
        let deleting =
            delete_after_triggers(&client, &store, component("output", "1"), "a=b".into());
        let creating = async {
            sleep(Duration::from_secs(1)).await;
            store.apply(component("output", "2"));
        };
        tokio::join!(deleting, creating);
        assert_eq!(store.resources().len(), 1);
    }
}
