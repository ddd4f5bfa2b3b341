//! A real API server with Dapr and one app. The cluster is healthy until a test deliberately
//! misconfigures it.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kube::api::{Api, DeleteParams, DynamicObject, Patch, PatchParams, PostParams};
use kube::{Client, Error};
use rcgen::{CertificateParams, KeyPair, PKCS_ED25519, date_time_ymd};
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_check::objects;
use trilby_check_core::FactSource;
use trilby_test_tools::ApiServer;

/// The kind, name and replica count of each service that the chart installs.
const SERVICES: [(&str, &str, i64); 6] = [
    ("Deployment", "dapr-operator", 1),
    ("Deployment", "dapr-sentry", 1),
    ("Deployment", "dapr-shared-instances", 1),
    ("Deployment", "dapr-sidecar-injector", 1),
    ("StatefulSet", "dapr-placement-server", 3),
    ("StatefulSet", "dapr-scheduler-server", 3),
];

pub(crate) const WEBHOOK: &str = "MutatingWebhookConfiguration dapr-sidecar-injector";
pub(crate) const BUNDLE: &str = "ConfigMap dapr-system/dapr-trust-bundle";
pub(crate) const CLAIM: &str = "PersistentVolumeClaim dapr-system/disk-0";

pub(crate) struct Stage {
    server: ApiServer,
    client: Client,
    _folder: TempDir,
}

/// An object's state before a test changed the object. Holds `None` if the object did not exist.
pub(crate) struct Before<'a>(&'a str, Option<DynamicObject>);

/// Returns a long-lived Ed25519 root certificate, like those that sentry generates.
pub(crate) fn root() -> String {
    let mut params = CertificateParams::default();
    params.not_before = date_time_ymd(2025, 1, 1);
    params.not_after = date_time_ymd(2125, 1, 1);
    let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
    params.self_signed(&key).unwrap().pem()
}

/// Returns the patches that publish the root certificate `root`. In a real cluster, sentry and the
/// injector make these changes.
pub(crate) fn certificates(root: &str) -> [(&'static str, Value); 2] {
    let client = json!({"caBundle": STANDARD.encode(root)});
    let webhook = json!({"name": "sidecar-injector.dapr.io", "clientConfig": client});
    [
        (BUNDLE, json!({"data": {"ca.crt": root}})),
        (WEBHOOK, json!({"webhooks": [webhook]})),
    ]
}

/// Returns the status of a workload that has `pods` ready pods, as Kubernetes controllers would
/// write it.
pub(crate) fn ready(pods: i64) -> Value {
    json!({"status": {"replicas": pods, "readyReplicas": pods, "availableReplicas": pods}})
}

// === impl Stage ===

impl Stage {
    pub(crate) async fn set() -> Self {
        trilby_identity::install_crypto_provider();
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let folder = tempfile::tempdir().unwrap();
        let server = ApiServer::start(&workspace, folder.path()).unwrap();
        for file in fs::read_dir(workspace.join("charts/dapr/crds")).unwrap() {
            let definition = fs::read_to_string(file.unwrap().path()).unwrap();
            server.create("definition", &definition).unwrap();
        }
        server.await_crds().unwrap();
        let root = root();
        // Create the pods before the webhook, or the API server would call an injector.
        let shop = include_str!("shop.yaml").replace("@ROOTS@", &root.replace('\n', "\\n"));
        server.create("shop", &shop).unwrap();
        let chart = workspace.join("charts/tests/default/rendered.yaml");
        let chart = fs::read_to_string(chart).unwrap();
        // Omit the Services, so that calls to the validating webhook fail immediately.
        let objects = chart
            .split("\n---\n")
            .filter(|object| !object.contains("\nkind: Service\n"));
        let chart = objects.collect::<Vec<_>>().join("\n---\n");
        server.create("chart", &chart).unwrap();
        let client = trilby_k8s::client(Some(server.kubeconfig())).await;
        let stage = Self {
            client: client.unwrap(),
            server,
            _folder: folder,
        };
        for (kind, name, pods) in SERVICES {
            stage
                .plant(&format!("{kind} dapr-system/{name}"), &ready(pods))
                .await;
        }
        for (at, patch) in certificates(&root) {
            stage.plant(at, &patch).await;
        }
        let bound = json!({"status": {"phase": "Bound"}});
        stage.plant(CLAIM, &bound).await;
        stage
    }

    /// Runs `trilby check` with full read access and returns the JSON report.
    pub(crate) fn check(&self, args: &[&str]) -> Value {
        let mut program = Command::new(trilby_test_process::program("trilby"));
        program.args(["check", "-ojson", "--kubeconfig"]);
        program.arg(self.server.kubeconfig()).args(args);
        let output = program.output().unwrap();
        let mut json: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        json["reports"][0].take()
    }

    /// Parses an object reference such as `Pod shop/checkout`. Returns the `FactSource` for the
    /// object's kind, an API client for that kind, and the object's name.
    fn find<'a>(&self, at: &'a str) -> (FactSource, Api<DynamicObject>, &'a str) {
        let (kind, rest) = at.split_once(' ').unwrap();
        let source = FactSource::all()
            .find(|source| source.resource_type().kind == kind)
            .unwrap();
        let (namespace, name) = rest.split_once('/').unzip();
        let api = objects(self.client.clone(), source, namespace);
        (source, api, name.unwrap_or(rest))
    }

    /// Patches an object, creating it if necessary. A `null` patch deletes the object. Returns the
    /// object's previous state.
    pub(crate) async fn plant<'a>(&self, at: &'a str, patch: &Value) -> Before<'a> {
        let (source, api, name) = self.find(at);
        let before = api.get_opt(name).await.unwrap();
        let params = PatchParams::default();
        // Built-in kinds use a strategic merge patch, which merges lists by name.
        let is_built_in = !matches!(source, FactSource::Resources(_));
        let change = if is_built_in {
            Patch::Strategic(patch)
        } else {
            Patch::Merge(patch)
        };
        if patch.is_null() {
            api.delete(name, &DeleteParams::default()).await.unwrap();
        } else if before.is_none() {
            let known = source.resource_type();
            let mut object = patch.clone();
            object["apiVersion"] = known.api_version().into();
            object["kind"] = known.kind.into();
            object["metadata"]["name"] = name.into();
            let object = serde_json::from_value(object).unwrap();
            api.create(&PostParams::default(), &object).await.unwrap();
        } else {
            api.patch(name, &params, &change).await.unwrap();
            if !patch["status"].is_null() {
                api.patch_status(name, &params, &change).await.unwrap();
            }
        }
        Before(at, before)
    }

    /// Restores an object to the state that it had before [`Self::plant`] changed it.
    pub(crate) async fn restore(&self, Before(at, before): Before<'_>) {
        let (_, api, name) = self.find(at);
        let params = PostParams::default();
        let Some(mut before) = before else {
            api.delete(name, &DeleteParams::default()).await.unwrap();
            return;
        };
        // A deleted object is recreated with a new UID.
        before.metadata.resource_version = None;
        before.metadata.uid = None;
        if api.get_opt(name).await.unwrap().is_none() {
            api.create(&params, &before).await.unwrap();
        }
        for has_status in [false, true] {
            let now = api.get(name).await.unwrap();
            before.metadata.resource_version = now.metadata.resource_version;
            let replaced = if has_status {
                api.replace_status(name, &params, &before).await
            } else {
                api.replace(name, &params, &before).await
            };
            match replaced {
                Err(Error::Api(status)) if has_status && status.code == 404 => {}
                replaced => drop(replaced.unwrap()),
            }
        }
    }
}
