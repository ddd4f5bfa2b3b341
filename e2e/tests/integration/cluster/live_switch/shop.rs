//! Migrates the shop with default values, so that sidecars of two versions run side by side.

use std::time::Duration;

use rstest::rstest;
use trilby_e2e::{
    Apps, Install, Kube,
    shop::{self, APPS, Customers, Shop},
};
use trilby_test_process::{summary, until};
use trilby_test_tools::DaprRelease::{self, Control, Previous};

use super::releases::{Implementation, Releases};
use crate::cluster::stage::with_exclusive_empty_cluster;

/// The retries that the migration guide asks for.
const ACTOR_RETRIES: &str = "
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: actors}
spec:
  policies:
    retries:
      migration: {policy: constant, duration: 1s, maxRetries: 45}
  targets:
    actors:
      Cart: {retry: migration}
      Stock: {retry: migration}
";

/// The shop on one release of Dapr, with active customers.
struct Migration<'a> {
    kube: &'a Kube,
    customers: Customers<'a>,
    name: String,
}

#[rstest]
#[ignore = "needs the local cluster"]
fn migration_and_return_lose_no_work(#[values(Previous, Control)] from: DaprRelease) {
    with_exclusive_empty_cluster(|install, apps| {
        let releases = Releases::with_default_values(install);
        let migration = Migration::start(install, apps, from, "Trilby");
        migration.step("switch", || releases.switch(Implementation::Trilby));
        migration.upgrade_sidecars(&releases.daprd);
        migration.step("return", || releases.switch(Implementation::Dapr));
        migration.finish();
    });
}

/// The control for the number of failed requests.
#[test]
#[ignore = "needs the local cluster"]
fn upgrade_of_dapr_loses_no_work() {
    with_exclusive_empty_cluster(|install, apps| {
        let releases = Releases::with_sidecar_of(install, Control);
        let migration = Migration::start(install, apps, Previous, Control.version());
        migration.step("switch", || releases.upgrade_dapr());
        migration.upgrade_sidecars(&releases.daprd);
        migration.finish();
    });
}

// === impl Migration ===

impl<'a> Migration<'a> {
    fn start(install: &Install<'_>, apps: &Apps<'a>, from: DaprRelease, to: &str) -> Self {
        let kube = apps.kube;
        let shop = Shop::install(install.workspace, kube).unwrap();
        Releases::with_sidecar_of(install, from).reinstall(Implementation::Dapr, apps);
        apps.namespace().unwrap();
        kube.apply(ACTOR_RETRIES).unwrap();
        shop.with_graceful_shutdown().deploy(kube).unwrap();
        let customers = Customers::find(kube).unwrap();
        customers.start().unwrap();
        customers.start_coupons().unwrap();
        // The later half of these jobs is still pending when the migration starts.
        let has_jobs = || Ok((customers.counts()?.coupons >= 30.0).then_some(()));
        until("the shop has jobs", Duration::from_mins(2), has_jobs).unwrap();
        Self {
            kube,
            customers,
            name: format!("From {} to {to}", from.version()),
        }
    }

    /// Restarts one app after the other. Each app calls the others, or hosts actors for them.
    fn upgrade_sidecars(&self, image: &str) {
        for app in APPS {
            assert_ne!(self.sidecar_image(app), image);
            self.step(app, || shop::restart(self.kube, &[app]).unwrap());
            assert_eq!(self.sidecar_image(app), image);
        }
    }

    fn sidecar_image(&self, app: &str) -> String {
        let images = r#"--output=jsonpath={.items[*].spec.containers[?(@.name=="daprd")].image}"#;
        let selector = format!("--selector=app={app}");
        self.kube.run(&["get", "pods", &selector, images]).unwrap()
    }

    fn step(&self, name: &str, action: impl FnOnce()) {
        action();
        println!("after {name}: {}", self.customers.counts().unwrap());
    }

    /// Asserts that no workflow, job or reminder was lost.
    fn finish(self) {
        let finished = self.customers.finish();
        let counts = self.customers.counts().unwrap();
        let pause = self.customers.take_longest_pause().unwrap().as_secs_f64();
        println!("{:#?}", counts.failures);
        summary::outcome(format!("{}: {counts}, pause of {pause:.1} s.", self.name));
        finished.unwrap();
        self.customers.order_whole_stock().unwrap();
        self.customers.finish().unwrap();
    }
}
