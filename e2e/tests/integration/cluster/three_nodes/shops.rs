//! Runs a shop for each deployment model, with two pods of each app on different nodes.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use trilby_e2e::{
    Apps, Install, Kube,
    shop::{APPS, Counts, Customers, Shop},
};
use trilby_test_process::parallel;

/// The node that never fails. It has a taint, so it runs only the pods that name it.
pub(super) const STABLE_NODE: &str = "node-1";

/// A shop in its own namespace, whose customers are active.
pub(super) struct RunningShop {
    kube: Kube,
    mode: String,
}

// === impl RunningShop ===

impl RunningShop {
    pub(super) fn start_all(install: &Install<'_>, modes: &[&str]) -> Vec<Self> {
        let shop = Shop::install(install.workspace, install.kube).unwrap();
        let shop = shop.with_graceful_shutdown();
        let name = |number| format!("{}-shop-{number}", install.kube.namespace());
        let shops = modes.iter().enumerate().map(|(number, mode)| Self {
            kube: install.kube.in_namespace(&name(number)),
            mode: (*mode).to_owned(),
        });
        let shops: Vec<_> = shops.collect();
        parallel::try_for_each(&shops, |running| running.deploy(&shop)).unwrap();
        for running in &shops {
            running.customers().start().unwrap();
            running.customers().start_coupons().unwrap();
        }
        shops
    }

    pub(super) fn counts(&self) -> Counts {
        self.customers().counts().unwrap()
    }

    /// Describes the requests that have failed since the counts `before`, and the longest pause.
    pub(super) fn impact_since(&self, before: &Counts) -> String {
        let now = self.counts();
        let failed = now.failures.len() - before.failures.len();
        let pause = self.customers().take_longest_pause().unwrap().as_secs_f64();
        format!(
            "with {}, {failed} requests failed, pause of {pause:.1} s",
            self.mode
        )
    }

    /// Stops the load. Fails unless each accepted order and job gets its receipt.
    pub(super) fn finish(&self) -> Result<()> {
        let finished = self.customers().finish();
        println!("{}: {}", self.mode, self.counts());
        finished.with_context(|| format!("the shop with {} has lost work", self.mode))?;
        self.kube.delete_namespace()
    }

    fn deploy(&self, shop: &Shop) -> Result<()> {
        let kube = &self.kube;
        let apps = Apps {
            kube,
            image: String::new(),
        };
        apps.namespace()?;
        shop.with_deployments(|deployment| self.place(deployment))
            .deploy(kube)?;
        if self.mode == "shared-deployment" {
            kube.run(&[&["scale", "--replicas=2", "sharedinstance"][..], &APPS].concat())?;
        }
        kube.wait_for_deployments()
    }

    fn place(&self, deployment: &mut Value) {
        let name = deployment["metadata"]["name"].clone();
        let is_app = APPS.iter().any(|app| name == *app);
        deployment["spec"]["replicas"] = json!(if is_app { 2 } else { 1 });
        let template = &mut deployment["spec"]["template"];
        if is_app {
            template["metadata"]["annotations"]["trilby.dev/mode"] = json!(self.mode);
            template["metadata"]["annotations"]["trilby.dev/relay"] = json!("true");
            template["spec"]["topologySpreadConstraints"] = json!([{
                "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
                "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor",
                "labelSelector": {"matchLabels": {"app": name}},
            }]);
        } else {
            template["spec"]["nodeName"] = json!(STABLE_NODE);
        }
    }

    fn customers(&self) -> Customers<'_> {
        Customers::find(&self.kube).unwrap()
    }
}
