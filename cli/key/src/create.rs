//! `trilby key create`.

use std::time::Duration;

use anyhow::{Result, bail};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, PostParams},
};
use serde_json::json;
use tokio::time::{Instant, sleep};
use trilby_crds::api_key::{ApiKey, EXPOSED, READY};
use trilby_diagnostics::Reason::{RoutePending, SecretNameTaken, Starting};

use crate::{error::failed, flags::Create};

/// Explains why a key has no status.
pub(crate) const NO_STATUS: &str = "no controller has processed the key; set the Helm values \
     global.sharedInstances.enabled=true and global.sharedInstances.apiKeys=true, and check that dapr-shared-instances is running";

/// Timeout for the key's shared instance to become ready. Its images may have to be pulled.
const READY_TIMEOUT: Duration = Duration::from_mins(3);
/// Timeout for the controller to write the key's status, and for the Gateway to accept the route.
const STATUS_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Creates a key, waits until it is ready, and returns the text to print.
pub(crate) async fn create(keys: &Api<ApiKey>, namespace: &str, flags: &Create) -> Result<String> {
    let name = &flags.name;
    // The type does not serialize its `apiVersion` and `kind`, which the API server requires.
    let resource = ApiResource::erase::<ApiKey>(&());
    let object = DynamicObject::new(name, &resource).data(json!({"spec": flags.spec()}));
    let objects = Api::namespaced_with(keys.clone().into_client(), namespace, &resource);
    let created = objects.create(&PostParams::default(), &object).await;
    created.map_err(|error| failed(&format!("create API key {name}"), error))?;
    let started = Instant::now();
    loop {
        let key = keys.get(name).await;
        let key = key.map_err(|error| failed(&format!("read API key {name}"), error))?;
        if is_settled(&key, started.elapsed())? {
            return Ok(summary(&key));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns true if the key is ready, and false if it may still become ready.
fn is_settled(key: &ApiKey, waited: Duration) -> Result<bool> {
    let is_pending = key
        .condition(EXPOSED)
        .is_some_and(|exposed| exposed.reason == RoutePending.name());
    let cause = match key.condition(READY) {
        Some(ready) if ready.status == "True" => return Ok(!is_pending || waited > STATUS_TIMEOUT),
        Some(ready) if ready.reason == Starting.name() && waited < READY_TIMEOUT => {
            return Ok(false);
        }
        // The Secret of a deleted key with the same name may not have been removed yet.
        Some(ready) if ready.reason == SecretNameTaken.name() && waited < STATUS_TIMEOUT => {
            return Ok(false);
        }
        None if waited < STATUS_TIMEOUT => return Ok(false),
        Some(ready) => &ready.message,
        None => NO_STATUS,
    };
    let name = key.name_any();
    let namespace = key.namespace().unwrap_or_default();
    bail!(
        "API key {name} was created, but is not ready: {cause}\nTo delete the key, run: trilby key \
         revoke {name} -n {namespace}"
    )
}

fn summary(key: &ApiKey) -> String {
    let name = key.name_any();
    let namespace = key.namespace().unwrap_or_default();
    let status = key.status.clone().unwrap_or_default();
    let expires = key
        .expires_at()
        .map_or("never".to_owned(), |time| time.to_string());
    let problems = status
        .conditions
        .iter()
        .filter(|condition| condition.status != "True");
    let warnings: Vec<_> = problems
        .map(|problem| format!("Warning: {}\n", problem.message))
        .collect();
    let reach = match key.condition(EXPOSED) {
        Some(_) => "",
        None => " (inside the cluster only, because the chart has no Gateway)",
    };
    format!(
        "Created API key {name} for app {}.\nURL:      {}{reach}\nExpires:  {expires}\n{}\nTo get its \
         environment variables, run: trilby key env {name} -n {namespace}\n",
        key.spec.app_id,
        status.url.as_deref().unwrap_or_default(),
        warnings.concat(),
    )
}
