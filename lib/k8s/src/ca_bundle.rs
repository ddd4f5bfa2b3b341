//! Keeps the `caBundle` of webhooks in sync with the trust anchors.
//!
//! The API server calls a webhook only if it can verify the webhook's certificate. A forced upgrade
//! or a `GitOps` tool can clear the bundle and break the webhook. The bundle is therefore rewritten
//! periodically.

use std::{convert::Infallible, fmt::Debug, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use json_patch::{AddOperation, PatchOperation, jsonptr::PointerBuf};
use kube::{
    Api, Error,
    api::{Patch, PatchParams},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;
use tracing::Instrument;
use trilby_identity::TrustAnchors;
use trilby_runtime::{Backoff, chain, reconcile_span};

/// Interval between writes of the CA bundle. If another tool clears the bundle, the next write
/// restores it. Writing an unchanged bundle is a no-op in the API server.
const WRITE_INTERVAL: Duration = Duration::from_secs(30);

/// Initial and maximum backoff after a failed write.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), WRITE_INTERVAL];

/// Keeps the CA bundle of the object `name` in sync with the trust anchors. Writes the bundle at
/// startup, after every change to the trust anchors, and every 30 seconds. Never returns.
///
/// `patch` receives the bundle as base64-encoded PEM and returns the patch to apply. `on_attempt`
/// is called with the result of every write.
pub async fn keep_ca_bundle<K: Clone + DeserializeOwned + Debug>(
    api: Api<K>,
    name: &str,
    anchors: TrustAnchors,
    patch: impl Fn(String) -> Patch<Value>,
    on_attempt: impl Fn(Result<(), &Error>),
) -> Infallible {
    let mut bundle = anchors.ready().await;
    let mut is_failing = false;
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    loop {
        let patch = patch(STANDARD.encode(bundle.pem()));
        let params = PatchParams::default();
        let span = reconcile_span("ca-bundle", name);
        let written = api.patch_metadata(name, &params, &patch);
        let written = written.instrument(span.clone()).await;
        on_attempt(written.as_ref().map(drop));
        let wait = match written {
            Ok(_) => {
                backoff.reset();
                is_failing = false;
                WRITE_INTERVAL
            }
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    let error = chain(&error);
                    tracing::warn!(parent: &span, error, "failed to write the CA bundle to {name}; retrying");
                }
                backoff.next_wait()
            }
        };
        if let Ok(newer) = timeout(wait, anchors.changed(&bundle)).await {
            bundle = newer;
        }
    }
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
