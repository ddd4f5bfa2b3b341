//! Keeps the `caBundle` of webhooks in sync with the trust anchors.
//!
//! The API server calls a webhook only if it can verify the webhook's certificate. A forced upgrade
//! or a `GitOps` tool can clear the bundle and break the webhook. The object is therefore watched.

use std::fmt::Debug;

use base64::{Engine, engine::general_purpose::STANDARD};
use json_patch::{AddOperation, PatchOperation, jsonptr::PointerBuf};
use kube::{
    Api, Client, Error, Resource,
    api::{ListParams, Patch, PatchParams},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tracing::Instrument;
use trilby_identity::TrustAnchors;
use trilby_runtime::{chain, reconcile_span};

use crate::Repairs;

/// Keeps the CA bundle of the cluster-scoped object `name` in sync with the trust anchors. Checks
/// the bundle at startup, and after every change to the trust anchors or to the object. Never returns.
///
/// `patch` receives the bundle as base64-encoded PEM and returns the patch to apply. `on_attempt`
/// is called with the result of every check, including the write if one was needed.
pub async fn keep_ca_bundle<K>(
    client: Client,
    name: &str,
    anchors: TrustAnchors,
    patch: impl Fn(String) -> Patch<Value>,
    on_attempt: impl Fn(Result<(), &Error>),
) -> !
where
    K: Resource<DynamicType = ()> + Clone + Serialize + DeserializeOwned + Debug + Send + 'static,
{
    let api = Api::<K>::all(client.clone());
    let mut bundle = anchors.ready().await;
    let mut is_failing = false;
    let mut repairs = Repairs::of::<K>(Api::all(client), name);
    repairs.request();
    loop {
        tokio::select! {
            () = repairs.due() => {}
            newer = anchors.changed(&bundle) => bundle = newer,
        }
        let patch = patch(STANDARD.encode(bundle.pem()));
        let span = reconcile_span("ca-bundle", name);
        let written = ensure(&api, name, &patch).instrument(span.clone()).await;
        on_attempt(written.as_ref().copied());
        let was_failing = std::mem::replace(&mut is_failing, written.is_err());
        if let Err(error) = written {
            if !was_failing {
                let error = chain(&error);
                tracing::warn!(parent: &span, error, "failed to write the CA bundle to {name}; retrying");
            }
            repairs.request();
        }
    }
}

/// Patches the object, unless the patch would change nothing.
async fn ensure<K>(api: &Api<K>, name: &str, patch: &Patch<Value>) -> Result<(), Error>
where
    K: Resource<DynamicType = ()> + Clone + Serialize + DeserializeOwned + Debug,
{
    // The watch already needs `list`, so this needs no further permission.
    let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
    let listed = api.list(&by_name).await.inspect_err(|error| {
        tracing::debug!(name, %error, "failed to read the CA bundle; writing it anyway");
    });
    let listed = listed.into_iter().flatten();
    let mut objects = listed.filter_map(|object| serde_json::to_value(object).ok());
    if objects.any(|object| object["metadata"]["name"] == name && is_applied(patch, &object)) {
        return Ok(());
    }
    let params = PatchParams::default();
    api.patch_metadata(name, &params, patch).await.map(drop)
}

fn is_applied(patch: &Patch<Value>, object: &Value) -> bool {
    let mut patched = object.clone();
    match patch {
        Patch::Merge(patch) => json_patch::merge(&mut patched, patch),
        Patch::Json(patch) if json_patch::patch(&mut patched, patch).is_ok() => {}
        _ => return false,
    }
    patched == *object
}

/// Returns a patch that sets the `caBundle` of the first webhook in a webhook configuration. The
/// patch uses `add`, which works whether or not the field exists. `replace` would fail if the field
/// is absent.
pub fn webhook_patch(bundle: String) -> Patch<Value> {
    let path = ["webhooks", "0", "clientConfig", "caBundle"];
    Patch::Json(json_patch::Patch(vec![PatchOperation::Add(AddOperation {
        path: PointerBuf::from_tokens(path),
        value: bundle.into(),
    })]))
}
