//! Moves the whole shop between the deployment models while customers use it.

use trilby_e2e::shop::{self, APPS, Customers, Shop};
use trilby_test_process::summary;

use crate::cluster::stage::{delay_shutdowns, without_apps};

/// Starting from sidecars, these modes cover all six directions.
const MODES: [&str; 6] = [
    "shared-deployment",
    "shared-daemonset",
    "sidecar",
    "shared-daemonset",
    "shared-deployment",
    "sidecar",
];

#[test]
#[ignore = "needs the local cluster"]
fn changes_of_model_fail_no_request_and_lose_no_order() {
    without_apps(|install, apps| {
        delay_shutdowns(apps);
        let shop = Shop::install(install.workspace, apps.kube).unwrap();
        shop.deploy(apps.kube).unwrap();
        let customers = Customers::find(apps.kube).unwrap();
        customers.start().unwrap();
        customers.start_coupons().unwrap();
        for mode in MODES {
            shop::change_mode(apps.kube, &APPS, mode).unwrap();
            println!(
                "after the change to {mode}: {}",
                customers.counts().unwrap()
            );
        }
        let finished = customers.finish();
        let counts = customers.counts().unwrap();
        summary::outcome(format!("Six changes of model: {counts}."));
        assert!(counts.failures.is_empty(), "{:#?}", counts.failures);
        finished.unwrap();
    });
}
