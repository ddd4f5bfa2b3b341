//! Saves a namespace, deletes it, and restores it in the way that Velero does.

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp};

use super::request::{Client, Request, url};
use crate::cluster::{
    shared::{SHARED, empty_configuration, field, patch_spec, wait_until},
    stage::without_apps,
};

/// The saved kinds, in the order in which Velero restores them.
const KINDS: &str = "secrets,configmaps,serviceaccounts,pods,replicasets,services,apikeys,\
    configurations.dapr.io,deployments,leases,networkpolicies,poddisruptionbudgets,rolebindings,\
    roles,sharedinstances";

#[test]
#[ignore = "needs the local cluster"]
fn restored_namespace_works_with_its_old_token() {
    without_apps(|_, apps| {
        empty_configuration(apps);
        let shop = TestApp {
            grace_period: 1,
            ..TestApp::new("shop", SHARED)
        };
        shop.apply(apps).unwrap();
        wait_until(apps, "the instance exists", || {
            apps.kube.run(&["get", "shared/shop"]).is_ok()
        });
        patch_spec(apps, "shared/shop", &json!({"podLabels": {"team": "blue"}}));
        let key = Client::with_key(apps, "ci", "shop", "--invoke shop --allow OwnApp");
        let expiry = field(apps, "apikey/ci", ".status.expiresAt");
        let backup = save(apps);

        apps.kube.delete_namespace().unwrap();
        let namespace = [
            "get",
            "namespace",
            apps.kube.namespace(),
            "--ignore-not-found",
        ];
        wait_until(apps, "the namespace is gone", || {
            apps.kube.run(&namespace).unwrap().is_empty()
        });
        apps.namespace().unwrap();
        // Unlike `apply`, `create` fails if the controller has taken a name in the meantime.
        apps.kube
            .run_with_stdin(&["create", "--filename=-"], &backup)
            .unwrap();

        let key = Client {
            url: url(apps, "shop", 3520),
            ..key
        };
        let hello = Request::get("/v1.0/invoke/shop/method/hello");
        wait_until(apps, "the old token reaches the app", || {
            key.send(&hello).contains(" 200")
        });
        assert_eq!(field(apps, "apikey/ci", ".status.expiresAt"), expiry);
        let is_unowned = |object: &&Value| object["metadata"]["ownerReferences"].is_null();
        let objects = apps
            .kube
            .json(&["get", KINDS, "--selector=trilby.dev/instance"])
            .unwrap();
        assert_eq!(
            objects["items"].as_array().unwrap().iter().find(is_unowned),
            None
        );

        let team = || {
            field(
                apps,
                "deployment/shop-shared",
                ".spec.template.metadata.labels.team",
            )
        };
        assert_eq!(team(), "blue");
        patch_spec(apps, "shared/shop", &json!({"podLabels": null}));
        wait_until(apps, "a restored field can be removed", || {
            team().is_empty()
        });
    });
}

/// Returns the namespace's objects as a list, except those that Kubernetes creates in each namespace.
fn save(apps: &Apps<'_>) -> String {
    let mut list = apps.kube.json(&["get", KINDS]).unwrap();
    let objects = list["items"].as_array_mut().unwrap();
    objects.retain(|object| {
        let name = &object["metadata"]["name"];
        name != "default" && name != "kube-root-ca.crt"
    });
    objects.iter_mut().for_each(reset);
    list.to_string()
}

/// Removes the fields that a restore does not keep.
fn reset(object: &mut Value) {
    object.as_object_mut().unwrap().remove("status");
    let kept = ["name", "namespace", "labels", "annotations"];
    let metadata = object["metadata"].as_object_mut().unwrap();
    metadata.retain(|field, _| kept.contains(&field.as_str()));
    if let Some(spec) = object.get_mut("spec").and_then(Value::as_object_mut) {
        let is_headless = spec.get("clusterIP").is_some_and(|ip| ip == "None");
        spec.retain(|field, _| {
            field != "nodeName" && (is_headless || !field.starts_with("clusterIP"))
        });
    }
}
