//! Tests Knative Services with a sidecar and with a shared instance.

pub(super) mod install;
mod shared;
mod sidecar;

use std::{thread, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp};
use trilby_test_process::summary;

use super::{replicas, wait_until};
use crate::cluster::{load, shared::broker_with_timeout, stage::with_apps};

const MANIFEST: &str = include_str!("../../../../manifests/knative-service.yaml");
/// Number of starts from zero that are measured.
const COLD_STARTS: usize = 5;

fn with_knative(test: impl FnOnce(&Apps<'_>)) {
    with_apps(|_, apps| {
        install::knative(apps.kube);
        broker_with_timeout(apps, "60s");
        test(apps);
    });
}

/// A Knative Service. Its name is also its app ID.
struct Service<'a> {
    apps: &'a Apps<'a>,
    name: &'a str,
    mode: &'a str,
    min_scale: u8,
}

impl Service<'_> {
    /// Creates the revision `<name>-<revision>`, and routes all traffic to it.
    fn deploy(&self, revision: u8) {
        self.deploy_with_traffic(revision, &[(revision, 100)]);
    }

    /// Creates a revision, and waits until Knative routes these percentages to these revisions.
    fn deploy_with_traffic(&self, revision: u8, traffic: &[(u8, u8)]) {
        let target = |(revision, percent): &(u8, u8)| json!({"revisionName": format!("{}-{revision}", self.name), "percent": percent});
        let manifest = MANIFEST
            .replace("${NAME}", self.name)
            .replace("${REVISION}", &revision.to_string())
            .replace("${MODE}", self.mode)
            .replace("${MIN_SCALE}", &self.min_scale.to_string())
            .replace(
                "${TRAFFIC}",
                &traffic.iter().map(target).collect::<Value>().to_string(),
            )
            .replace("${IMAGE}", &self.apps.image);
        self.apps.kube.apply(&manifest).unwrap();
        self.wait_until_ready();
    }

    /// Ends a traffic split. Knative rejects a manifest that repeats the name of a revision.
    fn route_to_latest(&self) {
        let patch = json!({"spec": {"traffic": [{"latestRevision": true, "percent": 100}]}});
        let patch = format!("--patch={patch}");
        let args = ["patch", "ksvc", self.name, "--type=merge", &patch];
        self.apps.kube.run(&args).unwrap();
        self.wait_until_ready();
    }

    fn wait_until_ready(&self) {
        let ready = [
            "wait",
            "--for=condition=Ready",
            "ksvc",
            self.name,
            "--timeout=5s",
        ];
        wait_until(self.apps, "the Knative Service is ready", || {
            self.apps.kube.run(&ready).is_ok()
        });
    }

    /// Returns the URL of `path` at Knative's ingress.
    fn url(&self, path: &str) -> String {
        format!(
            "http://{}.{}.svc.cluster.local/{path}",
            self.name,
            self.apps.kube.namespace()
        )
    }

    /// Makes `front` call `url` until a call succeeds.
    fn wait_for_response(&self, url: &str) {
        let succeeds = || load::call(self.apps, "front", &[url.to_owned()], 1, 1)["failed"] == 0;
        wait_until(self.apps, &format!("{url} responds"), succeeds);
    }

    fn wait_for_zero(&self) {
        wait_until(self.apps, "the app has scaled to zero", || {
            replicas(self.apps, self.name) == 0
        });
    }

    /// Checks that the app scales to zero, and that nothing starts it within half a minute.
    fn stays_at_zero(&self) {
        self.wait_for_zero();
        for _ in 0..30 {
            thread::sleep(Duration::from_secs(1));
            assert_eq!(replicas(self.apps, self.name), 0);
        }
    }

    /// Calls `url` at zero replicas several times, and reports the median response time. Asserts
    /// that no call fails.
    fn measure_cold_starts(&self, label: &str, url: &str) {
        let mut millis = [(); COLD_STARTS].map(|()| {
            self.wait_for_zero();
            let outcome = load::call(self.apps, "front", &[url.to_owned()], 1, 1);
            assert_eq!(outcome["failed"], 0, "{outcome}");
            outcome["slowest_ms"].as_u64().unwrap()
        });
        millis.sort_unstable();
        let median = millis[COLD_STARTS / 2];
        self.report(&format!(
            "{median} ms from zero to the first response {label}"
        ));
    }

    /// Reports the resident memory of one replica and of the shared instance.
    fn measure_memory(&self) {
        let has_one = || {
            self.apps
                .kube
                .pods(&format!("app={}", self.name))
                .unwrap()
                .len()
                == 1
        };
        super::while_calling(self.apps, &[self.url("state/key")], 1, || {
            wait_until(self.apps, "only one pod is left", has_one);
            // The kubelet updates its statistics every 10 to 15 seconds.
            thread::sleep(Duration::from_secs(20));
            let (app, instance) = TestApp::new(self.name, None).memory(self.apps).unwrap();
            self.report(&format!("{} MiB for each replica", app >> 20));
            if instance > 0 {
                self.report(&format!("{} MiB for the instance", instance >> 20));
            }
        });
    }

    /// Adds an item to the list of figures in docs/benchmarks.md.
    fn report(&self, figure: &str) {
        summary::table("figures", format!("- Mode `{}`: {figure}", self.mode));
    }
}
