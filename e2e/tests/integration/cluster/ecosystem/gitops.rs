//! Tests how GitOps tools assess the objects that the controllers write. The tests use kstatus, the
//! library of Flux and Helm 4, and the Argo CD health script of the guide.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use serde_json::{Value, json};
use trilby_e2e::{Kube, rollout};
use trilby_test_process::until;
use trilby_test_tools::Group;

use super::{TIMEOUT, tools};
use crate::cluster::{
    keys,
    stage::{with_own_control_plane, without_apps},
};

const GUIDE: &str = include_str!("../../../../../docs/guides/gitops.md");
const RESOURCES: &str = include_str!("../../../../manifests/gitops.yaml");

/// The results of kstatus and of the health script.
const HEALTHY: &str = "Current Healthy";
const PROGRESSING: &str = "InProgress Progressing";
const DEGRADED: &str = "InProgress Degraded";
const FAILED: &str = "Failed Degraded";

/// The objects in [`RESOURCES`], each with its health under strict readiness while its dependencies
/// are missing.
const OBJECTS: [(&str, &str); 7] = [
    ("component/early", PROGRESSING),
    ("configuration.dapr.io/early", PROGRESSING),
    ("httpendpoint/early", PROGRESSING),
    ("mcpserver/early", PROGRESSING),
    ("subscription.dapr.io/early", PROGRESSING),
    ("resiliency/early", HEALTHY),
    ("workflowaccesspolicy/early", HEALTHY),
];

#[test]
#[ignore = "needs the local cluster"]
fn dapr_resources_block_no_sync_by_default() {
    without_apps(|_, apps| {
        let kube = apps.kube;
        kube.apply(RESOURCES).unwrap();
        for (object, _) in OBJECTS {
            wait_for(kube, object, HEALTHY);
            // No operator has seen the response to an edit, as after a rollback to Dapr.
            assert_eq!(health(&edit(kube, object)), HEALTHY, "{object}");
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn strict_readiness_waits_for_dependencies_and_edits() {
    without_apps(|install, apps| {
        let kube = apps.kube;
        let strict = "dapr_operator.resourceStatus.strictReadiness=true";
        install.up_with(&[strict]).unwrap();
        kube.apply(RESOURCES).unwrap();
        for (object, expected) in OBJECTS {
            wait_for(kube, object, expected);
        }
        create_dependencies(kube);
        for (object, _) in OBJECTS {
            wait_for(kube, object, HEALTHY);
            assert_eq!(health(&edit(kube, object)), PROGRESSING, "{object}");
        }
        for (object, _) in OBJECTS {
            wait_for(kube, object, HEALTHY);
        }
        for name in ["first", "second"] {
            let mark = json!([{"name": "actorStateStore", "value": "true"}]);
            apply_component(kube, name, "state.redis", &mark);
        }
        wait_for(kube, "component/second", DEGRADED);

        install.up().unwrap();
        wait_for(kube, "component/second", HEALTHY);
        assert_eq!(health(&edit(kube, "component/second")), HEALTHY);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn shared_instance_and_key_are_healthy_only_while_they_work() {
    without_apps(|_, apps| {
        let kube = apps.kube;
        let instance = json!({
            "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance",
            "metadata": {"name": "shop"}, "spec": {},
        });
        let key = keys::manifest("key", &json!({"appId": "shop"}));
        for manifest in [instance.to_string(), key] {
            let create = ["create", "--filename=-", "--output=json"];
            let created = kube.run_with_stdin(&create, &manifest).unwrap();
            assert_eq!(
                health(&serde_json::from_str(&created).unwrap()),
                PROGRESSING,
                "{created}"
            );
        }
        wait_for(kube, "sharedinstance/shop", HEALTHY);
        wait_for(kube, "apikey/key", HEALTHY);

        let expired = patch(kube, "apikey/key", &json!({"spec": {"expiresAfter": "1s"}}));
        assert_eq!(health(&expired), PROGRESSING);
        wait_for(kube, "apikey/key", DEGRADED);

        let spec = json!({"spec": {"annotations": {"dapr.io/log-level": "warn"}}});
        assert_eq!(
            health(&patch(kube, "sharedinstance/shop", &spec)),
            PROGRESSING
        );
        wait_for(kube, "sharedinstance/shop", HEALTHY);
        let mut duplicate = instance;
        duplicate["metadata"]["name"] = "second".into();
        duplicate["spec"]["appId"] = "shop".into();
        kube.apply(&duplicate.to_string()).unwrap();
        wait_for(kube, "sharedinstance/second", DEGRADED);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn sidecar_rollout_fails_if_it_halts() {
    const ROLLOUT: &str = "sidecarrollout/dapr";
    with_own_control_plane(&[rollout::SHUTDOWN_DELAY], |install, apps| {
        let kube = &apps.kube.control_plane();
        rollout::start(install, &install.images.daprd, &[]).unwrap();
        wait_for(kube, ROLLOUT, HEALTHY);
        let edited = patch(kube, ROLLOUT, &json!({"spec": {"attempt": 1}}));
        assert_eq!(health(&edited), PROGRESSING);
        wait_for(kube, ROLLOUT, HEALTHY);
        rollout::start(install, "localhost:1/daprd:1.18.2", &[]).unwrap();
        wait_for(kube, ROLLOUT, FAILED);
    });
}

fn create_dependencies(kube: &Kube) {
    let secret = [
        "create",
        "secret",
        "generic",
        "token",
        "--from-literal=token=t",
    ];
    kube.run(&secret).unwrap();
    apply_component(kube, "broker", "pubsub.in-memory", &json!([]));
}

fn apply_component(kube: &Kube, name: &str, type_: &str, metadata: &Value) {
    let component = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": name},
        "spec": {"type": type_, "version": "v1", "metadata": metadata},
    });
    kube.apply(&component.to_string()).unwrap();
}

/// Changes a Dapr resource, and returns it as it is before the operator sees the change.
fn edit(kube: &Kube, object: &str) -> Value {
    let change = if object.starts_with("configuration") {
        json!({"spec": {"tracing": {"samplingRate": "0"}}})
    } else {
        json!({"scopes": ["later", "other"]})
    };
    patch(kube, object, &change)
}

fn patch(kube: &Kube, object: &str, change: &Value) -> Value {
    let change = format!("--patch={change}");
    kube.json(&["patch", object, "--type=merge", &change])
        .unwrap()
}

/// Waits until the controller has processed an object, and the object has the expected health.
fn wait_for(kube: &Kube, object: &str, expected: &str) {
    let mut last = Value::Null;
    let result = until(&format!("{object} is {expected}"), TIMEOUT, || {
        last = kube.json(&["get", object]).unwrap_or_default();
        let conditions = last["status"]["conditions"].as_array();
        let is_processed = conditions.into_iter().flatten().any(|condition| {
            condition["type"] == "Ready"
                && condition["observedGeneration"] == last["metadata"]["generation"]
        });
        Ok((is_processed && health(&last) == expected).then_some(()))
    });
    result.unwrap_or_else(|error| panic!("{error:#}\n{last:#}"));
}

fn health(object: &Value) -> String {
    let mut child = Command::new(tools(&[Group::GitOps]).path("gitops/health"))
        .arg(script())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    write!(child.stdin.take().unwrap(), "{object}").unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "failed to assess {object:#}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns the health script from the guide.
fn script() -> &'static str {
    let (_, rest) = GUIDE.split_once("```lua\n").unwrap();
    rest.split_once("```").unwrap().0
}
