//! Checks the admission policies that protect API keys, on a real API server.

use std::{fs, path::Path, time::Duration};

use serde_json::{Value, json};
use trilby_test_process::{output, until};
use trilby_test_tools::ApiServer;

use crate::chart::{objects, workspace};

const VALUES: [&str; 8] = [
    "global.sharedInstances.enabled=true",
    "global.sharedInstances.apiKeys=true",
    "dapr_shared.managedMode.enabled=true",
    r"dapr_shared.managedMode.extraComponentSettings.pubsub\.kafka={channelBufferSize}",
    "dapr_shared.gateway.name=public",
    "dapr_shared.gateway.namespace=gateways",
    "dapr_shared.gateway.sectionName=dapr",
    r"dapr_shared.gateway.hostname=\{appId\}--\{namespace\}.dapr.test",
];

/// A route CRD without a schema, and the rights of the user `tenant`.
const SETUP: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: httproutes.gateway.networking.k8s.io
  annotations: {api-approved.kubernetes.io: unapproved}
spec:
  group: gateway.networking.k8s.io
  scope: Namespaced
  names: {kind: HTTPRoute, plural: httproutes}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: tenant, namespace: default}
rules:
  - apiGroups: [gateway.networking.k8s.io, dapr.io, trilby.dev]
    resources: [httproutes, components, apikeys]
    verbs: [create]
  - {apiGroups: [''], resources: [secrets], verbs: [create, update]}
  - {apiGroups: [trilby.dev], resources: [sharedinstances], verbs: [get, patch]}
  - {apiGroups: [''], resources: [secrets], resourceNames: [readable], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: tenant, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tenant}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: tenant}]
";

/// Starts an API server with the tenant, and with the policies that the Helm `values` select.
fn start(folder: &Path, values: &[&str]) -> ApiServer {
    let flags = ["--authorization-mode=RBAC"];
    let api = ApiServer::start_with_flags(&workspace(), folder, &flags).unwrap();
    for kind in ["components", "sharedinstances"] {
        let crd = fs::read_to_string(workspace().join(format!("charts/dapr/crds/{kind}.yaml")));
        api.apply("CRD", &crd.unwrap()).unwrap();
    }
    api.apply("setup", SETUP).unwrap();
    api.await_crds().unwrap();
    for object in objects(values) {
        if object["kind"]
            .as_str()
            .unwrap()
            .starts_with("ValidatingAdmissionPolicy")
        {
            api.apply("policy", &object.to_string()).unwrap();
        }
    }
    api
}

/// Checks which objects the tenant may create.
///
/// Each case has the text of its error, or `None` if it is admitted. The first case must be refused.
fn check(cases: &[(Value, Option<&str>)]) {
    check_replacing(&VALUES, &[], cases);
}

/// Does the same as [`check`], but a case with the name of an `existing` Secret replaces it.
fn check_replacing(values: &[&str], existing: &[Value], cases: &[(Value, Option<&str>)]) {
    let folder = tempfile::tempdir().unwrap();
    let api = start(folder.path(), values);
    let file = folder.path().join("object.json");
    for object in existing {
        fs::write(&file, object.to_string()).unwrap();
        output(api.kubectl().args(["create", "--filename"]).arg(&file)).unwrap();
    }
    let error = |object: &Value, user: &[&str]| {
        fs::write(&file, object.to_string()).unwrap();
        let name = object["metadata"]["name"].as_str().unwrap();
        let mut kubectl = api.kubectl();
        if existing.iter().any(|old| old["metadata"]["name"] == name) {
            // Without `--raw`, kubectl would read the object first.
            let path = format!("/api/v1/namespaces/default/secrets/{name}?dryRun=All");
            kubectl.args(["replace", "--raw", &path]);
        } else {
            kubectl.args(["create", "--dry-run=server"]);
        }
        kubectl.arg("--validate=false");
        let written = output(kubectl.args(user).arg("--filename").arg(&file));
        written.err().map(|error| format!("{error:#}"))
    };
    let is_enforced = || {
        Ok(error(&cases[0].0, &["--as=tenant"]).filter(|error| error.contains("denied request")))
    };
    until(
        "the policy is enforced",
        Duration::from_mins(1),
        is_enforced,
    )
    .unwrap();
    for (object, expected) in cases {
        match (error(object, &["--as=tenant"]), expected) {
            (Some(error), Some(expected)) => assert!(error.contains(expected), "{object}: {error}"),
            (error, _) => assert_eq!(error.as_deref(), *expected, "{object}"),
        }
        assert_eq!(
            error(object, &[]),
            None,
            "an administrator may create {object}"
        );
    }
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn tenant_may_use_only_listed_component_settings() {
    let component = |kind: &str, setting: &str| {
        let metadata = json!([{"name": setting, "value": "/dev/zero"}]);
        json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "own"},
            "spec": {"type": kind, "version": "v1", "metadata": metadata},
        })
    };
    check(&[
        (
            component("pubsub.jetstream", "tls_client_cert"),
            Some("setting tls_client_cert"),
        ),
        (
            component("pubsub.kafka", "oidcTokenEndpoint"),
            Some("oidcTokenEndpoint"),
        ),
        (
            component("pubsub.kafka", "schemaRegistryURL"),
            Some("schemaRegistryURL"),
        ),
        (component("state.redis", "useEntraID"), Some("useEntraID")),
        (component("state.redis", "brokers"), Some("brokers")),
        (
            component("bindings.http", "url"),
            Some("this type of Component"),
        ),
        (component("pubsub.kafka", "Brokers"), None),
        (component("pubsub.kafka", "channelBufferSize"), None),
        (component("state.redis", "actorStateStore"), None),
    ]);
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn planting_a_token_requires_permission_to_read_it() {
    let secret = |name: &str, mut metadata: Value| {
        metadata["name"] = name.into();
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata})
    };
    let labeled = |label: &str| json!({"labels": {label: "shop"}});
    let owned = |api_version: &str| {
        let owner = json!({"apiVersion": api_version, "kind": "ApiKey", "name": "a", "uid": "u"});
        json!({"ownerReferences": [owner]})
    };
    let with_token = |mut secret: Value| {
        secret["stringData"] = json!({"token": "known"});
        secret
    };
    let key_label = || labeled("trilby.dev/api-key-of");
    let mut issued = secret("issued", owned("trilby.dev/v1alpha1"));
    issued["metadata"]["labels"] = key_label()["labels"].take();
    let existing = [
        issued.clone(),
        secret("plain", json!({})),
        secret("shop-shared-token", key_label()),
    ];
    let refused = Some("requires permission to read it");
    // Managed mode has a policy that refuses some of these Secrets too, and either can respond.
    check_replacing(
        &["global.sharedInstances.enabled=true"],
        &existing,
        &[
            (secret("planted", labeled("trilby.dev/api-key-of")), refused),
            (secret("planted", labeled("trilby.dev/instance")), refused),
            (secret("planted", owned("trilby.dev/v1alpha1")), refused),
            (secret("readable", labeled("trilby.dev/api-key-of")), None),
            (secret("other", labeled("app")), None),
            // The controller does not take such a Secret for its own, even if the UID matches.
            (secret("other", owned("example.com/v1")), None),
            (secret("other", json!({})), None),
            (secret("cart-shared-token", json!({})), refused),
            (with_token(secret("shop-shared-token", json!({}))), refused),
            (with_token(issued.clone()), refused),
            (secret("plain", key_label()), refused),
            (secret("plain", owned("trilby.dev/v1alpha1")), refused),
            (with_token(secret("plain", json!({}))), None),
            (issued, None),
            // The garbage collector removes the owner of an orphaned Secret.
            (secret("issued", key_label()), None),
        ],
    );
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn other_routes_cannot_take_the_host_names_of_keys() {
    let route = |gateway: &str, section: Option<&str>, hostnames: &[&str]| {
        let mut parent = json!({"name": gateway, "namespace": "gateways"});
        if let Some(section) = section {
            parent["sectionName"] = section.into();
        }
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": {"name": "own"}, "spec": {"parentRefs": [parent], "hostnames": hostnames},
        })
    };
    let denied = Some("could receive the requests of Dapr API keys");
    check(&[
        (
            route("public", Some("dapr"), &["orders--shop.dapr.test"]),
            denied,
        ),
        (
            route("public", None, &["www.test", "orders--shop.dapr.test"]),
            denied,
        ),
        (route("public", None, &["*.dapr.test"]), denied),
        (route("public", None, &["*.test"]), denied),
        (route("public", None, &[]), denied),
        (route("public", None, &["www.dapr.test", "*.example"]), None),
        (route("public", Some("http"), &[]), None),
        (route("private", None, &[]), None),
    ]);
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn selecting_the_configuration_of_an_instance_requires_permission_to_create_pods() {
    let folder = tempfile::tempdir().unwrap();
    let api = start(folder.path(), &VALUES);
    let instance = json!({
        "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance",
        "metadata": {"name": "shop", "namespace": "default"}, "spec": {},
    });
    api.apply("instance", &instance.to_string()).unwrap();
    let annotate = |annotation: &str| {
        let args = ["annotate", "shared/shop", "--as=tenant", "--dry-run=server"];
        output(api.kubectl().args(args).arg(annotation))
    };
    let is_refused = || {
        let error = annotate("trilby.dev/workload-configuration=open").err();
        Ok(error.filter(|error| format!("{error:#}").contains("permission to create pods")))
    };
    until("the policy refuses it", Duration::from_mins(1), is_refused).unwrap();
    annotate("team=blue").unwrap();
}
