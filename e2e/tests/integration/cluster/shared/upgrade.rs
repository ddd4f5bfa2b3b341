//! Upgrades a running cluster from the previous release, under traffic.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use trilby_e2e::{
    Apps, Images, Install, Kube, PreviousRelease, disks,
    modes::{TestApp, rolled_out},
};
use trilby_test_process::output;

use super::{SHARED, instances, live, models, restart, wait_until, workflows::APP};
use crate::cluster::{
    keys::request::{Client, Request},
    load::{self, DAPR},
    stage::{wait_for_terminations, with_exclusive_empty_cluster},
};

/// An app whose pods have the relay of the previous release.
const RELAYED: &str = "relayed";
/// An app that has only an API key.
const OUTSIDE: &str = "outside";

#[test]
#[ignore = "needs the local cluster"]
fn no_call_fails_and_no_work_is_lost() {
    let release = PreviousRelease::from_environment().unwrap();
    with_exclusive_empty_cluster(|install, apps| {
        install_previous(install, &release);
        apps.up().unwrap();
        models::start(apps, SHARED, 2);
        start_with_relay(apps);
        let key = Client::with_key(apps, "key", OUTSIDE, "");
        let samples = Samples::create(apps, &release);
        let stored = samples.specs();
        let roots = trust_bundle(install.kube);
        let pods = app_pods(apps);

        under_traffic(apps, 1, || {
            upgrade(install);
            for app in [APP, RELAYED, OUTSIDE] {
                wait_for_image(apps, app, &install.images.tag);
            }
            wait_for_terminations(apps.kube);
        });
        assert_eq!(app_pods(apps), pods, "an app was restarted");
        assert_eq!(trust_bundle(install.kube), roots);
        key.assert_gets(&Request::get("/v1.0/metadata"), " 200");
        assert_eq!(samples.specs(), stored);
        samples.run(&["replace", "--force"]);

        under_traffic(apps, 2, || {
            for app in [APP, RELAYED] {
                restart(apps, &format!("deployment/{app}"));
            }
        });
        let relay = format!("/proxy:{}", install.images.tag);
        for pod in live(apps, "trilby.dev/bound-to") {
            assert!(pod["spec"].to_string().contains(&relay), "{pod}");
        }
    });
}

/// The sample of each kind in the previous release, in a namespace of its own.
struct Samples {
    kube: Kube,
    folder: String,
}

impl Samples {
    fn create(apps: &Apps<'_>, release: &PreviousRelease) -> Self {
        let namespace = format!("{}-samples", apps.kube.namespace());
        apps.kube.run(&["create", "namespace", &namespace]).unwrap();
        let samples = Self {
            kube: apps.kube.in_namespace(&namespace),
            folder: release.source.join("config/samples").display().to_string(),
        };
        samples.run(&["apply"]);
        // The controller raises `spec.replicas` to the minimum of the sample's autoscaling.
        let scaled = "--for=jsonpath={.spec.replicas}=2";
        let wait = ["wait", scaled, "--timeout=2m", "sharedinstance/harbor"];
        samples.kube.run(&wait).unwrap();
        samples
    }

    fn run(&self, command: &[&str]) {
        let args = [command, &["--filename", &self.folder]].concat();
        self.kube.run(&args).unwrap();
    }

    fn specs(&self) -> Vec<Value> {
        let objects = self.kube.json(&["get", "--filename", &self.folder]);
        let objects = objects.unwrap()["items"].take();
        let objects = objects.as_array().unwrap().iter();
        objects.map(|object| object["spec"].clone()).collect()
    }
}

fn install_previous(install: &Install<'_>, release: &PreviousRelease) {
    disks::provision(install.kube, install.workspace).unwrap();
    let images = &Images {
        tag: release.tag.clone(),
        ..install.images.clone()
    };
    let previous = Install {
        kube: install.kube,
        workspace: &release.source,
        images,
    };
    previous.up().unwrap();
}

/// Runs the command of docs/guides/upgrade.md.
fn upgrade(install: &Install<'_>) {
    let mut helm = install.kube.control_plane().helm(&["upgrade", "dapr"]);
    helm.arg(install.workspace.join("charts/dapr"));
    helm.args(["--reset-then-reuse-values", "--wait"]);
    output(helm.arg(format!("--set-string=global.tag={}", install.images.tag))).unwrap();
    install.ready().unwrap();
}

fn start_with_relay(apps: &Apps<'_>) {
    let app = TestApp {
        replicas: 0,
        grace_period: 30,
        ..TestApp::new(RELAYED, SHARED)
    };
    app.apply(apps).unwrap();
    let template = json!({"metadata": {"annotations": {"trilby.dev/relay": "true"}}});
    let workload = format!("deployment/{RELAYED}");
    super::patch_spec(
        apps,
        &workload,
        &json!({"replicas": 2, "template": template}),
    );
    rolled_out(apps, &workload).unwrap();
    let path = format!("call/{RELAYED}/call/back/hello");
    load::wait_for_response(apps, "front", &path, models::TIMEOUT);
}

/// Makes a change while workflows, jobs, actors and messages use an instance, and while apps with
/// sidecars, with a relay and without one call each other.
fn under_traffic(apps: &Apps<'_>, round: u32, change: impl FnOnce() + Send) {
    let urls = [APP, RELAYED].map(|app| format!("{DAPR}/invoke/{app}/method/call/back/hello"));
    let outcome = load::while_calling(apps, &urls, 10, || {
        models::assert_harmless(apps, round, change);
    });
    println!("calls between apps: {outcome}");
}

fn wait_for_image(apps: &Apps<'_>, app: &str, tag: &str) {
    wait_until(apps, &format!("the replicas of {app} are upgraded"), || {
        let replicas = instances(apps, app);
        let is_new = |pod: &Value| pod["spec"].to_string().contains(tag);
        !replicas.is_empty() && replicas.iter().all(is_new)
    });
    rolled_out(apps, &format!("deployment/{app}-shared")).unwrap();
}

/// Returns the restart counts of the containers in each pod of the apps.
fn app_pods(apps: &Apps<'_>) -> BTreeMap<String, Vec<Value>> {
    // The selector is a part of a URL.
    let pods = live(apps, &format!("app+in+(front,back,{APP},{RELAYED})"));
    let restarts = |pod: &Value| {
        let lists = ["initContainerStatuses", "containerStatuses"];
        let statuses = lists
            .iter()
            .filter_map(|list| pod["status"][list].as_array());
        let counts = statuses
            .flatten()
            .map(|status| status["restartCount"].clone());
        (pod["metadata"]["name"].to_string(), counts.collect())
    };
    pods.iter().map(restarts).collect()
}

fn trust_bundle(kube: &Kube) -> Value {
    let args = ["get", "configmap", "dapr-trust-bundle"];
    kube.control_plane().json(&args).unwrap()["data"]["ca.crt"].take()
}
