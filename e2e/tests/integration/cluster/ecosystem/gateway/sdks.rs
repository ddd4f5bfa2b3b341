//! Runs the programs in `e2e/sdks`, which use Dapr's official SDKs, on the host behind NAT.
//!
//! Each program prints `FEATURE: ok` or `FEATURE: failed: ERROR` for each feature, and then
//! `waiting`. After the Gateway has been restarted, it tries its streams again and prints `done`.
//!
//! During a fan-out, the programs wait again after the error `actor is closed`. daprd 1.18.2
//! deactivates a running workflow's actor whenever a reminder finds its inbox empty
//! (`pkg/actors/targets/workflow/orchestrator/run.go`), and fails a waiting call at the sixth time.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::json;
use trilby_e2e::{Apps, hosted::Background, modes::rolled_out};
use trilby_test_process::output;
use trilby_test_tools::runtimes;

use super::{Laptop, install::NAMESPACE, with_gateway};
use crate::cluster::{keys::create_key, shared::instance, stage::workspace};

/// The features that each SDK must be able to use. The JavaScript SDK has no streaming subscriptions.
/// `fan_out` runs 4 workflows with 250 activities each, which exceeds both default limits.
/// The app `python-replicas` has two replicas, across which the Gateway spreads each worker's calls.
const SDKS: [(&str, &[&str]); 4] = [
    ("python-replicas", &["workflow", "fan_out"]),
    (
        "python",
        &[
            "state",
            "publish",
            "subscription",
            "invocation",
            "workflow",
            "fan_out",
        ],
    ),
    (
        "javascript",
        &["state", "publish", "invocation", "workflow", "fan_out"],
    ),
    (
        "java",
        &[
            "state",
            "publish",
            "subscription",
            "invocation",
            "workflow",
            "fan_out",
        ],
    ),
];

#[test]
#[ignore = "needs the local cluster"]
fn official_sdks_need_only_the_variables_of_a_key() {
    let folder = install();
    with_gateway(&SDKS.map(|(name, _)| name), |apps, laptop| {
        scale_out(apps, "python-replicas");
        let programs = SDKS.map(|(name, _)| {
            let key = create_key(apps, name, &format!("--app-id {name} --invoke back"));
            let program = Background::start(&mut command(
                name.trim_end_matches("-replicas"),
                &folder,
                laptop,
                &key,
            ))
            .unwrap();
            program.wait_for("waiting").unwrap();
            program
        });
        let gateways = apps.kube.in_namespace(NAMESPACE);
        gateways
            .run(&["delete", "pods", "--all", "--grace-period=1"])
            .unwrap();
        gateways.wait_for_deployments().unwrap();
        fs::write(laptop.file("restarted"), "").unwrap();
        for ((name, features), program) in SDKS.iter().zip(programs) {
            program.wait_for("done").unwrap();
            let printed = program.output();
            let results = printed
                .lines()
                .filter(|line| line.contains(": ok") || line.contains(": failed"));
            println!("{name}\n  {}", results.collect::<Vec<_>>().join("\n  "));
            let works =
                |feature: &&str| printed.lines().any(|line| line == format!("{feature}: ok"));
            assert!(features.iter().all(works), "{name}: {printed}");
        }
    });
}

fn scale_out(apps: &Apps<'_>, app_id: &str) {
    let configuration = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Configuration", "metadata": {"name": "clustered"},
        "spec": {"features": [{"name": "WorkflowsClusteredDeployment", "enabled": true}]},
    });
    apps.kube.apply(&configuration.to_string()).unwrap();
    instance(
        apps,
        app_id,
        &json!({"replicas": 2, "annotations": {"dapr.io/config": "clustered"}}),
    );
    rolled_out(apps, &format!("deployment/{app_id}-shared")).unwrap();
}

fn command(name: &str, folder: &Path, laptop: &Laptop, key: &BTreeMap<String, String>) -> Command {
    let mut command = match name {
        "python" => laptop.command(folder.join("python/venv/bin/python"), key),
        "javascript" => laptop.command("node", key),
        _ => laptop.command("java", key),
    };
    match name {
        "python" => command.args(["-u", "main.py"]),
        "javascript" => command.arg("main.js"),
        _ => command.args([
            &java_trust_store(laptop),
            "-cp",
            "target/dependency/*",
            "Main.java",
        ]),
    };
    command
        .arg(laptop.file("restarted"))
        .current_dir(folder.join(name));
    command
}

/// Returns the option that makes the JVM trust the Gateway's private CA.
fn java_trust_store(laptop: &Laptop) -> String {
    let mut keytool = Command::new("keytool");
    let store = laptop.file("trust.jks");
    keytool.args([
        "-importcert",
        "-noprompt",
        "-storetype",
        "jks",
        "-storepass",
        "unused",
    ]);
    output(
        keytool
            .arg("-file")
            .arg(laptop.file("ca.pem"))
            .arg("-keystore")
            .arg(&store),
    )
    .unwrap();
    format!("-Djavax.net.ssl.trustStore={}", store.display())
}

/// Copies the programs to the cache, installs their dependencies, and returns their directory.
fn install() -> PathBuf {
    runtimes::python().unwrap();
    runtimes::node().unwrap();
    runtimes::check_java().unwrap();
    let script = "set -e
        mkdir -p .cache/sdks && cp -r e2e/sdks/. .cache/sdks && cd .cache/sdks
        python3 -m venv --clear python/venv
        python/venv/bin/pip install -q -r python/requirements.txt
        (cd javascript && npm install --ignore-scripts --no-audit)
        (cd java && mvn -q validate dependency:copy-dependencies)";
    output(
        Command::new("sh")
            .args(["-c", script])
            .current_dir(workspace()),
    )
    .unwrap();
    workspace().join(".cache/sdks")
}
