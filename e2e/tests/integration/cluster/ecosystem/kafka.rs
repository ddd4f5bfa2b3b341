//! Runs the shop on Kafka, whose consumer groups rebalance whenever a daprd starts or exits.

use rstest::rstest;
use trilby_e2e::{
    Images, Install, Kube, pod,
    shop::{self, APPS, Customers, Shop},
};
use trilby_test_process::summary;
use trilby_test_tools::Group;

use super::{load_image, tools};
use crate::cluster::stage::{delay_shutdowns, with_exclusive_empty_cluster};

/// daprd's Redis store increments the field `version` with each write of a key.
const COUNT_REPEATED_WRITES: &str = "local repeats = 0
    for _, key in ipairs(redis.call('KEYS', '*')) do
        repeats = repeats + redis.call('HGET', key, 'version') - 1
    end
    return repeats";

/// Each mode rolls all apps once. The control replaces its pods equally often, but keeps sidecars.
#[rstest]
#[case::sidecars(["sidecar"; 4])]
#[case::instances(["shared-deployment", "shared-deployment", "shared-daemonset", "sidecar"])]
#[ignore = "needs the local cluster"]
fn rolling_updates_lose_no_message(#[case] modes: [&str; 4]) {
    let daprd = tools(&[Group::KafkaDaprd]).path("kafka/daprd");
    with_exclusive_empty_cluster(|install, apps| {
        let images = &Images {
            daprd: load_image("kafka-daprd", &daprd),
            ..install.images.clone()
        };
        Install { images, ..*install }.up().unwrap();
        apps.namespace().unwrap();
        let kube = apps.kube;
        delay_shutdowns(apps);
        let shop = Shop::install_with_kafka(install.workspace, kube).unwrap();
        shop.deploy(kube).unwrap();
        let customers = Customers::find(kube).unwrap();
        customers.start().unwrap();
        let mut previous = "sidecar";
        for mode in modes {
            if mode == previous {
                shop::restart(kube, &APPS).unwrap();
            } else {
                shop::change_mode(kube, &APPS, mode).unwrap();
            }
            previous = mode;
        }
        let finished = customers.finish();
        let counts = customers.counts().unwrap();
        let repeats = repeated_receipts(kube);
        let modes = modes.join(", ");
        summary::outcome(format!(
            "With {modes}: {counts}, {repeats} repeated receipts."
        ));
        finished.unwrap();
        assert!(counts.failures.is_empty(), "{:#?}", counts.failures);
    });
}

fn repeated_receipts(kube: &Kube) -> u32 {
    let redis = pod(kube, "redis").unwrap();
    let cli = [
        "exec",
        &redis,
        "--",
        "/usr/bin/env",
        "REDISCLI_AUTH=not-a-secret",
        "/usr/bin/redis-cli",
    ];
    let printed = kube.run(&[&cli[..], &["EVAL", COUNT_REPEATED_WRITES, "0"]].concat());
    printed.unwrap().trim().parse().unwrap()
}
