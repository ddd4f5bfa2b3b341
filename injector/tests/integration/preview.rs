//! Tests `injector preview` by running the binary.

use std::{
    fs,
    io::Write,
    path::Path,
    process::{Command, Output, Stdio},
};

use axum::{Json, Router, http::StatusCode, http::Uri};
use rstest::rstest;
use serde_json::{Value, json};

/// Runs `injector preview --offline` on `objects`.
fn preview(objects: &[Value]) -> Output {
    preview_in(&["--offline"], objects)
}

fn preview_in(config: &[&str], objects: &[Value]) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_injector"))
        .args(["preview", "-f", "-", "-namespace=shop"])
        .args(config)
        .env_clear()
        .env("SIDECAR_DEFAULTS", r#"{"dapr.io/log-level": "debug"}"#)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let documents: Vec<_> = objects.iter().map(Value::to_string).collect();
    let mut manifest = program.stdin.take().unwrap();
    manifest
        .write_all(documents.join("\n---\n").as_bytes())
        .unwrap();
    drop(manifest);
    program.wait_with_output().unwrap()
}

fn template(annotations: &Value) -> Value {
    json!({"metadata": {"annotations": annotations}, "spec": {"containers": [{"name": "main"}]}})
}

fn job(annotations: &Value) -> Value {
    let mut template = template(annotations);
    template["spec"]["restartPolicy"] = "Never".into();
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "nightly"},
        "spec": {"template": template}})
}

#[test]
fn shows_the_pod_and_where_each_setting_comes_from() {
    let service = json!({"kind": "Service", "metadata": {"name": "s"}, "spec": {}});
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "app",
        "dapr.io/app-port": "x", "dapr.io/app-prot": "80"});
    let output = preview(&[service, job(&annotations)]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    assert!(
        text.starts_with("---\n# Job shop/nightly: sidecar with app ID app\n"),
        "{text}"
    );
    let has = |key: &str, source: &str, value: &str| {
        let line = format!("# dapr.io/{key:<40} {source:<9}  {value}");
        assert!(
            text.lines().any(|actual| actual == line),
            "{line} is not in\n{text}"
        );
    };
    has("log-level", "cluster", "\"debug\"");
    has("enable-native-sidecar", "cluster", "\"true\"");
    has("app-port", "built-in", "\"0\"");
    for warning in [
        "app-port: \"x\"",
        "app-prot has no effect; did you mean dapr.io/app-port?",
    ] {
        let warning = format!("# warning: dapr.io/{warning}");
        assert!(text.contains(&warning), "{text}");
    }
    let pod: Value = trilby_config::yaml::from_str(&text).unwrap();
    assert_eq!(pod["metadata"]["generateName"], "nightly-");
    assert_eq!(pod["metadata"].get("ownerReferences"), None);
    assert_eq!(pod["spec"]["initContainers"][0]["name"], "daprd");
    assert!(
        pod["spec"]["initContainers"][0]["args"]
            .to_string()
            .contains(r#""debug""#)
    );
}

#[test]
fn shows_bound_pods() {
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "app",
        "trilby.dev/mode": "shared-daemonset"});
    let output = preview(&[job(&annotations)]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    let headline = "---\n# Job shop/nightly: bound to the shared instance app-shared \
                    (shared-daemonset) of app ID app\n";
    assert!(text.starts_with(headline), "{text}");
    let mode = format!(
        "# {:<48} {:<9}  \"shared-daemonset\"\n",
        "trilby.dev/mode", "pod"
    );
    assert!(text.contains(&mode), "{text}");
    let pod: Value = trilby_config::yaml::from_str(&text).unwrap();
    assert_eq!(pod["spec"].get("initContainers"), None);
    assert_eq!(
        pod["spec"]["containers"][0]["env"][4]["value"],
        "app-shared.shop.svc.cluster.local"
    );
}

#[rstest]
#[case::rejected(&[job(&json!({"dapr.io/enabled": "true", "dapr.io/app-id": "My App"}))], 1, "rejected: dapr.io/app-id", "")]
#[case::skipped(&[job(&json!({"dapr.io/enabled": "yes"}))], 0, "# warning: dapr.io/enabled: \"yes\"", "")]
#[case::resource(
    &[json!({"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "s"}, "spec": {"type": "stat.redis"}})],
    1,
    "# Component shop/s: daprd fails to start with this resource\n# warning: spec.type: \"stat.redis\" must be",
    ""
)]
#[case::no_pod(&[json!({"kind": "Service"})], 1, "", "the manifest contains no pods")]
#[case::no_object(&[json!([1, "x", null])], 1, "", "the manifest contains no pods")]
fn reports_problems_and_exit_code(
    #[case] objects: &[Value],
    #[case] code: i32,
    #[case] expected: &str,
    #[case] error: &str,
) {
    let output = preview(objects);
    let text = String::from_utf8(output.stdout);
    let errors = String::from_utf8(output.stderr);
    let text = text.unwrap();
    let errors = errors.unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}{errors}");
    assert!(
        text.contains(expected) && errors.contains(error),
        "{text}{errors}"
    );
}

#[test]
fn fails_if_specified_kubeconfig_is_missing() {
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "app"});
    let output = preview_in(&["--kubeconfig=/nowhere"], &[job(&annotations)]);
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{errors}");
    assert!(errors.contains("/nowhere"), "{errors}");
}

/// Handles requests to a fake API server. The fake cluster has one control plane, installed by the
/// chart with the scheduler disabled.
async fn config(uri: Uri) -> Result<Json<Value>, StatusCode> {
    let query = uri.query().unwrap_or_default();
    let items = match uri.path() {
        "/version" => return Ok(Json(json!({"major": "1", "minor": "36"}))),
        "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations" => {
            let others = json!({"key": "kubernetes.io/metadata.name", "operator": "NotIn",
                "values": ["kube-system", "dapr-system"]});
            let unlabeled = json!({"key": "trilby.dev/revision", "operator": "DoesNotExist"});
            let service = json!({"name": "dapr-sidecar-injector", "namespace": "dapr-system"});
            json!([{"webhooks": [{"name": "sidecar-injector.dapr.io", "sideEffects": "None",
                "admissionReviewVersions": ["v1"], "clientConfig": {"service": service},
                "namespaceSelector": {"matchExpressions": [others, unlabeled]}}]}])
        }
        "/apis/apps/v1/namespaces/dapr-system/deployments" => {
            let container = json!({"name": "dapr-sidecar-injector",
                "args": ["--scheduler-enabled=false"],
                "env": [{"name": "SIDECAR_IMAGE", "value": "daprd:deployed"}]});
            json!([{"spec": {"selector": {}, "template": {"spec": {"containers": [container]}}}}])
        }
        "/api/v1/namespaces" if query.ends_with("%3Dcanary") => {
            json!([{"metadata": {"name": "canary", "labels": {"trilby.dev/revision": "gone"}}}])
        }
        "/api/v1/namespaces" => json!([]),
        _ => return Err(StatusCode::NOT_FOUND),
    };
    Ok(Json(json!({"metadata": {}, "items": items})))
}

/// Writes a kubeconfig for the API server at `address` and returns its path.
fn kubeconfig(address: std::net::SocketAddr) -> String {
    let server = format!("http://{address}");
    let config = json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": server}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "users": [{"name": "u", "user": {}}]});
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("preview-kubeconfig");
    fs::write(&file, config.to_string()).unwrap();
    file.display().to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uses_settings_and_selectors_of_deployed_injector() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let flag = format!(
        "--kubeconfig={}",
        kubeconfig(listener.local_addr().unwrap())
    );
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": "app"});
    let jobs = ["shop", "kube-system", "canary"].map(|namespace| {
        let mut job = job(&annotations);
        job["metadata"]["namespace"] = json!(namespace);
        job
    });
    let output = tokio::select! {
        served = axum::serve(listener, Router::new().fallback(config)) => unreachable!("{served:?}"),
        output = tokio::task::spawn_blocking(move || preview_in(&[&flag], &jobs)) => output.unwrap(),
    };
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    let documents: Vec<_> = text.split("---\n").skip(1).collect();
    let [shop, system, canary] = documents[..] else {
        unreachable!("expected three pods: {text}")
    };
    assert!(shop.contains("daprd:deployed"), "{shop}");
    assert!(!shop.contains("--scheduler-host-address"), "{shop}");
    for unserved in [system, canary] {
        assert!(
            unserved.contains(": no sidecar: no injector webhook selects"),
            "{unserved}"
        );
        assert!(!unserved.contains("name: daprd"), "{unserved}");
    }
}
