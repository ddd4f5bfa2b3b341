//! Attacks the cluster with the token of the shared instances controller, on a real API server. The
//! cluster tests show that the policies admit the controller's own objects.

use std::{fs, time::Duration};

use anyhow::Result;
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_test_process::{output, until};
use trilby_test_tools::ApiServer;

use crate::chart::{objects, of_kind, parsed, workspace};

const CONTROLLER: &str = "--as=system:serviceaccount:dapr-system:dapr-shared-instances";
const INSTANCE: &str = "--as=system:serviceaccount:default:shop-shared";
const OWN_OBJECTS: &str = include_str!("confinement.yaml");
const ATTACKS: &str = include_str!("attacks.yaml");

struct Cluster {
    api: ApiServer,
    folder: TempDir,
}

impl Cluster {
    /// Starts an API server with the policies for these Helm values, and waits until they apply.
    fn start(values: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let api = ApiServer::start(&workspace(), folder.path()).unwrap();
        let mut items = objects(values);
        items.retain(|object| object["kind"].to_string().contains("AdmissionPolicy"));
        let metadata = json!({"name": "dapr-system"});
        items.push(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
        items.push(json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": {"name": "default-deny", "namespace": "default"},
            "spec": {"podSelector": {}, "policyTypes": ["Egress"]},
        }));
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        api.create("policies", &list.to_string()).unwrap();
        let cluster = Self { api, folder };
        // The API server loads the policies together, and this one was created last.
        let attack = changed("ConfigMap", "/data", json!({"key": "value"}));
        let is_refused = || Ok(cluster.create(&attack, CONTROLLER).err());
        until("the policies apply", Duration::from_mins(1), is_refused).unwrap();
        // The API server loads the parameters of a policy separately.
        let attack = changed("NetworkPolicy", "/spec/egress", json!([{}]));
        let is_refused = || {
            let error = cluster.create(&attack, CONTROLLER).err();
            Ok(error.filter(|error| format!("{error:#}").contains("egress only to")))
        };
        until("the parameters apply", Duration::from_mins(1), is_refused).unwrap();
        cluster
    }

    fn create(&self, object: &Value, user: &str) -> Result<String> {
        let file = self.folder.path().join("object.json");
        fs::write(&file, object.to_string())?;
        let mut kubectl = self.api.kubectl();
        // Less frequent garbage collection halves the startup time of kubectl.
        kubectl.env("GOGC", "400");
        kubectl.args(["create", "--dry-run=server", "--validate=false", user]);
        output(kubectl.arg("--filename").arg(file))
    }

    /// Fails if any object is refused. One kubectl process sends all requests, because its start costs
    /// more than a request.
    fn create_all(&self, objects: &[Value], user: &str) -> Result<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let created = self.create(&list, user)?;
        assert_eq!(created.lines().count(), objects.len(), "{created}");
        Ok(())
    }

    fn run_as(&self, user: &str, command: &str) -> Result<String> {
        let mut kubectl = self.api.kubectl();
        kubectl.args(command.split(' '));
        output(kubectl.args([user, "--dry-run=server"]))
    }
}

/// Returns the object of this kind that the controller may create for the app `shop`.
fn own(kind: &str) -> Value {
    let mut object = of_kind(&parsed(OWN_OBJECTS), kind)[0].clone();
    let name = match kind {
        "Secret" => "shop-shared-token",
        "ConfigMap" => "shop-shared-usage",
        "Role" | "RoleBinding" => "shop-shared.trilby.dev",
        _ => "shop-shared",
    };
    let owner = json!({"apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance", "name": "shop", "uid": "u"});
    object["metadata"] = json!({
        "name": name, "namespace": "default", "labels": {"trilby.dev/instance": "shop"},
        "ownerReferences": [owner],
    });
    object
}

fn changed(kind: &str, pointer: &str, value: Value) -> Value {
    let pointer = pointer.replace("DAPRD", "POD/containers/0");
    let pointer = pointer.replace("POD", "/spec/template/spec");
    let (parent, field) = pointer.rsplit_once('/').unwrap();
    let mut object = own(kind);
    object.pointer_mut(parent).unwrap()[field] = value;
    object
}

fn assert_refused(result: Result<String>, message: &str, attack: &str) {
    assert!(result.is_err(), "{attack} was admitted");
    let error = format!("{:#}", result.unwrap_err());
    assert!(error.contains(message), "{attack}: {error}");
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn controller_can_create_only_the_objects_of_an_instance() {
    let cluster = Cluster::start(&[]);
    let objects = parsed(OWN_OBJECTS);
    let kinds = objects
        .iter()
        .map(|object| object["kind"].as_str().unwrap());
    let mut allowed: Vec<_> = kinds.map(own).collect();
    allowed.push(changed("Deployment", "/kind", json!("DaemonSet")));
    cluster.create_all(&allowed, CONTROLLER).unwrap();
    let attacks = serde_json::from_value::<Vec<(String, String, Value, String)>>;
    let mut refused = Vec::new();
    for (kind, pointer, value, message) in attacks(parsed(ATTACKS).remove(0)).unwrap() {
        let attack = format!("{kind} {pointer}: {value}");
        let object = changed(&kind, &pointer, value);
        assert_refused(cluster.create(&object, CONTROLLER), &message, &attack);
        refused.push(object);
    }
    cluster.create_all(&refused, "--as=other").unwrap();
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn controller_cannot_change_or_delete_other_objects() {
    let cluster = Cluster::start(&[]);
    for kind in ["Deployment", "Secret", "Service"] {
        let mut object = own(kind);
        // The policy for pods must accept this object. Otherwise, either policy could refuse it first.
        object["metadata"]["name"] = "database".into();
        if let Some(account) = object.pointer_mut("/spec/template/spec/serviceAccountName") {
            *account = "database".into();
        }
        cluster.api.create(kind, &object.to_string()).unwrap();
        let command = format!("annotate {kind} database dapr.io/key=value");
        let result = cluster.run_as(CONTROLLER, &command);
        assert_refused(result, "the name and the label", &command);

        let mut object = own(kind);
        object["metadata"]["labels"].take();
        cluster.api.create(kind, &object.to_string()).unwrap();
        let name = object["metadata"]["name"].as_str().unwrap();
        for command in [
            format!("label {kind} {name} trilby.dev/instance=shop"),
            format!("delete {kind} {name}"),
        ] {
            let result = cluster.run_as(CONTROLLER, &command);
            assert_refused(result, "the name and the label", &command);
        }
    }
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn controller_cannot_bind_another_role_or_expose_the_service_of_sidecars() {
    let cluster = Cluster::start(&[]);
    let mut binding = changed("RoleBinding", "/metadata/name", json!("shop-shared"));
    binding["roleRef"]["name"] = "shop-shared".into();
    let mut service = changed("Service", "/metadata/name", json!("shop-dapr"));
    service["spec"]["type"] = "LoadBalancer".into();
    for (object, message) in [
        (binding, "the name and the label"),
        (service, "only headless Services"),
    ] {
        assert_refused(cluster.create(&object, CONTROLLER), message, message);
        cluster.create(&object, "--as=other").unwrap();
    }
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn controller_can_connect_bound_pods_only_to_their_instance() {
    let cluster = Cluster::start(&[]);
    let pods = |label: &str, app: &str| json!({"matchLabels": {label: app}});
    let peers = |label, app| json!([{"podSelector": pods(label, app)}]);
    let replicas = peers("trilby.dev/instance", "shop");
    let spec = json!({
        "podSelector": {"matchLabels": {"trilby.dev/bound-to": "shop", "app": "web"}},
        "ingress": [{"from": replicas}], "egress": [{"to": replicas}],
    });
    for name in ["shop-shared-app", "shop-shared-app-0123456789abcdef"] {
        let mut policy = changed("NetworkPolicy", "/spec", spec.clone());
        policy["metadata"]["name"] = name.into();
        cluster.create(&policy, CONTROLLER).unwrap();
        for (field, value) in [
            ("podSelector", json!({})),
            ("podSelector", pods("trilby.dev/bound-to", "bank")),
            ("ingress", json!([{}])),
            (
                "ingress",
                json!([{"from": peers("trilby.dev/instance", "bank")}]),
            ),
            (
                "egress",
                json!([{"to": peers("trilby.dev/bound-to", "shop")}]),
            ),
        ] {
            let mut policy = policy.clone();
            policy["spec"][field] = value;
            assert_refused(
                cluster.create(&policy, CONTROLLER),
                "only bound pods",
                field,
            );
        }
    }
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn controller_can_copy_egress_rules_unless_the_namespace_restricts_all_pods() {
    let cluster = Cluster::start(&[]);
    let selector = r#"{"spec":{"podSelector":{"matchLabels":{"app":"shop"}}}}"#;
    let mut narrow = cluster.api.kubectl();
    narrow.args(["patch", "networkpolicy/default-deny", "--patch", selector]);
    output(&mut narrow).unwrap();
    let copy = changed(
        "NetworkPolicy",
        "/spec/egress",
        json!([{"ports": [{"port": 53}]}]),
    );
    let is_admitted = || Ok(cluster.create(&copy, CONTROLLER).ok());
    until("the copy is admitted", Duration::from_mins(1), is_admitted).unwrap();
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn objects_of_an_instance_keep_their_metadata() {
    let cluster = Cluster::start(&[]);
    for (kind, name) in [("ConfigMap", "shop-shared-usage"), ("Lease", "shop-shared")] {
        cluster.api.create(kind, &own(kind).to_string()).unwrap();
        let patch = |user, metadata: Value| {
            let patch = json!({"metadata": metadata});
            cluster.run_as(
                user,
                &format!("patch {kind} {name} --type=merge --patch={patch}"),
            )
        };
        let orphan = || json!({"ownerReferences": null});
        assert_refused(patch(CONTROLLER, orphan()), "as its owner", kind);
        for metadata in [
            orphan(),
            json!({"labels": {"grafana_datasource": "1"}}),
            json!({"annotations": {"example.com/reload": "1"}}),
            json!({"finalizers": ["example.com/forever"]}),
        ] {
            assert_refused(
                patch(INSTANCE, metadata),
                "may not change the metadata",
                kind,
            );
        }
        patch(
            INSTANCE,
            json!({"annotations": {"trilby.dev/revision": "1"}}),
        )
        .unwrap();
    }
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn values_allow_more_images_annotations_accounts_and_secrets() {
    let cluster = Cluster::start(&[
        "dapr_shared.confinement.extraImages={own.example:5000/daprd}",
        "dapr_shared.confinement.extraMetadata={linkerd.io/}",
        "dapr_shared.confinement.allowServiceAccountName=true",
        "global.sharedInstances.apiKeys=true",
    ]);
    let annotations = "/spec/template/metadata/annotations";
    for object in [
        changed(
            "Deployment",
            "DAPRD/image",
            json!("own.example:5000/daprd:2"),
        ),
        changed(
            "Deployment",
            annotations,
            json!({"linkerd.io/inject": "enabled"}),
        ),
        changed("Deployment", "POD/serviceAccountName", json!("shop")),
        changed("RoleBinding", "/subjects/0/name", json!("shop")),
        changed(
            "Secret",
            "/metadata/labels",
            json!({"trilby.dev/api-key-of": "shop"}),
        ),
    ] {
        cluster.create(&object, CONTROLLER).unwrap();
    }
}
