//! One namespace with as many apps as the rest of the cluster has. Each app has a ready pod, an
//! actor state store, a secret store, a Subscription and an API key, and causes several findings.

use std::{
    collections::HashMap,
    fs,
    net::IpAddr,
    path::{Path, PathBuf},
};

use anyhow::Result;
use serde_json::{Value, json};

use crate::large_cluster::{
    admin::{Admin, for_each},
    layout::{Size, Workload},
    objects,
};

const NAMESPACE: &str = "crowd";
/// The pub/sub Component of all apps. It has no scopes.
const BROKER: &str = "broker";
/// The number of apps for each shared instance.
const APPS_PER_INSTANCE: usize = 5;

/// Returns the response of each app's sidecar to a metadata request, by the address of its pod. The
/// sidecar hosts actors, and has loaded all its Components.
pub(super) fn metadata() -> HashMap<IpAddr, String> {
    let responses = apps(Size::Full).map(|app| {
        let [actors, secrets] = ["actors", "secrets"].map(|name| format!("{}-{name}", app.name));
        let components = [&*actors, &*secrets, BROKER].map(|name| json!({"name": name}));
        let metadata = json!({"id": app.name, "components": components,
            "actorRuntime": {"activeActors": [{"type": "Cart", "count": 1}]}});
        (app.pod_address(0).into(), metadata.to_string())
    });
    responses.collect()
}

/// Returns the number of pods in the namespace.
pub(super) fn pods(size: Size) -> usize {
    apps(size).count()
}

/// Creates the namespace and its objects.
pub(super) async fn create(admin: &Admin, size: Size) -> Result<()> {
    admin.create(&objects::namespace(NAMESPACE)).await?;
    admin.create(&objects::service_account(NAMESPACE)).await?;
    let all = manifests(size).chain(apps(size).map(|app| ready_pod(&app)));
    let create = async |object: Value| admin.create(&object).await;
    for_each(all, create).await.map(drop)
}

/// Writes all objects except the pods to a YAML file in `folder`, and returns its path.
pub(super) fn write_manifests(folder: &Path, size: Size) -> Result<PathBuf> {
    let documents = manifests(size).map(|object| serde_yaml::to_string(&object));
    let documents: Vec<_> = documents.collect::<Result<_, _>>()?;
    let path = folder.join("manifests.yaml");
    fs::write(&path, documents.join("---\n"))?;
    Ok(path)
}

fn apps(size: Size) -> impl Iterator<Item = Workload> {
    size.apps().map(|mut app| {
        NAMESPACE.clone_into(&mut app.namespace);
        app
    })
}

fn manifests(size: Size) -> impl Iterator<Item = Value> {
    let spec = json!({"type": "pubsub.redis", "version": "v1", "metadata": []});
    let broker = object("dapr.io/v1alpha1", "Component", BROKER, &spec);
    let instances = apps(size).step_by(APPS_PER_INSTANCE).map(|app| {
        let spec = json!({"appId": app.name});
        object("trilby.dev/v1alpha1", "SharedInstance", &app.name, &spec)
    });
    let of_apps = apps(size).flat_map(|app| objects_of(&app));
    of_apps.chain(instances).chain([broker])
}

fn objects_of(app: &Workload) -> [Value; 5] {
    let scoped = |version: &str, kind: &str, suffix: &str, spec: Value| {
        let mut resource = object(version, kind, &format!("{}-{suffix}", app.name), &spec);
        resource["scopes"] = json!([app.name]);
        resource
    };
    let actors = json!({"type": "state.redis", "version": "v1", "metadata": [
        {"name": "redisPassword", "value": "plain"}, {"name": "actorStateStore", "value": "true"}]});
    let secrets = json!({"type": "secretstores.local.env", "version": "v1", "metadata": []});
    let orders = json!({"pubsubname": BROKER, "topic": "orders", "routes": {"default": "/orders"}});
    let key = json!({"appId": app.name, "expiresAfter": "never"});
    [
        objects::deployment(app),
        scoped("dapr.io/v1alpha1", "Component", "actors", actors),
        scoped("dapr.io/v1alpha1", "Component", "secrets", secrets),
        scoped("dapr.io/v2alpha1", "Subscription", "orders", orders),
        object("trilby.dev/v1alpha1", "ApiKey", &app.name, &key),
    ]
}

fn object(version: &str, kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": version, "kind": kind,
        "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec})
}

/// Returns a pod whose containers are ready, so that the checks request its metadata.
fn ready_pod(app: &Workload) -> Value {
    let statuses = ["app", "daprd"].map(|name| {
        json!({"name": name, "image": name, "imageID": name, "ready": true, "restartCount": 0,
            "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}})
    });
    let mut pod = objects::pod(app, 0);
    pod["status"]["containerStatuses"] = json!(statuses);
    pod
}
