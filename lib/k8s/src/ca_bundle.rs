//! Keeps the CA bundles of webhooks equal to the trust anchors.
//!
//! The API server calls a webhook only if it can verify it. Whoever wipes the bundle (a forced
//! upgrade, a tool that applies a repository) would end that, so it is written again now and then.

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
use trilby_identity::TrustAnchors;
use trilby_runtime::{Backoff, chain};

/// How long a wiped bundle may go unseen. Writing what is there changes nothing in the API server.
const WRITE_INTERVAL: Duration = Duration::from_secs(30);

/// The first and the longest wait after a failure.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), WRITE_INTERVAL];

/// Writes the trust anchors into an object at once, at each change of theirs, and now and then, for
/// ever. `patch` makes the change from the bundle as such objects have it, PEM in base64.
/// `on_attempt` hears how each attempt went.
pub async fn keep_ca_bundle<K: Clone + DeserializeOwned + Debug>(
    api: Api<K>,
    name: &str,
    anchors: TrustAnchors,
    patch: impl Fn(String) -> Patch<Value>,
    on_attempt: impl Fn(Result<(), &Error>),
) -> Infallible {
    let (mut bundle, mut is_failing) = (anchors.ready().await, false);
    let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
    loop {
        let patch = patch(STANDARD.encode(bundle.pem()));
        let params = PatchParams::default();
        let written = api.patch_metadata(name, &params, &patch).await;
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
                    tracing::warn!(error, "cannot write the CA bundle to {name}; retrying");
                }
                backoff.next_wait()
            }
        };
        if let Ok(newer) = timeout(wait, anchors.changed(&bundle)).await {
            bundle = newer;
        }
    }
}

/// The change of a webhook configuration that has one webhook. `add` also replaces, and unlike
/// `replace` it needs no value to be there.
pub fn webhook_patch(bundle: String) -> Patch<Value> {
    let path = ["webhooks", "0", "clientConfig", "caBundle"];
    Patch::Json(json_patch::Patch(vec![PatchOperation::Add(AddOperation {
        path: PointerBuf::from_tokens(path),
        value: bundle.into(),
    })]))
}
