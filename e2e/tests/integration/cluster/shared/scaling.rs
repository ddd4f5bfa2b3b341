//! Tests shared instances under autoscalers and quotas.

use serde_json::json;
use trilby_e2e::{Apps, modes::TestApp};

use super::{SHARED, empty_configuration, field, instance, instances, patch_spec, wait_until};
use crate::cluster::{keys::cli, stage::without_apps};

const READY: &str = r#".status.conditions[?(@.type=="Ready")]"#;

#[test]
#[ignore = "needs the local cluster"]
fn kubectl_and_autoscalers_scale_a_generated_instance() {
    without_apps(|_, apps| {
        empty_configuration(apps);
        TestApp::new("shop", SHARED).up(apps).unwrap();
        let kubectl = |line: &str| apps.kube.run(&line.split(' ').collect::<Vec<_>>());
        TestApp::new("shop", SHARED).scale(apps, 2).unwrap();
        wait_for_pods(apps, 2);
        kubectl("scale sharedinstance/shop --replicas=0").unwrap();
        wait_for_reason(apps, "shop", "NoInstances");
        kubectl("scale sharedinstance/shop --replicas=1").unwrap();
        wait_for_pods(apps, 1);

        patch_spec(apps, "shared/shop", &json!({"replicas": null}));
        wait_for_pods(apps, 2);
        kubectl("autoscale sharedinstance/shop --min=1 --max=1").unwrap();
        wait_for_pods(apps, 1);
        kubectl("delete horizontalpodautoscaler/shop").unwrap();
        patch_spec(
            apps,
            "shared/shop",
            &json!({"autoscaling": {"min": 3, "max": 3}}),
        );
        wait_for_pods(apps, 3);
        let scale = apps
            .kube
            .json(&["get", "shared/shop", "--subresource=scale"]);
        let expected = json!({"replicas": 3, "selector": "trilby.dev/instance=shop"});
        assert_eq!(scale.unwrap()["status"], expected);

        // The number that Trilby has set must not block a change of the strategy.
        let daemon_set = json!({"strategy": "DaemonSet", "autoscaling": null});
        patch_spec(apps, "shared/shop", &daemon_set);
        instance(apps, "nodes", &json!({"strategy": "DaemonSet"}));
        let error = kubectl("scale sharedinstance/nodes --replicas=2").unwrap_err();
        assert!(
            format!("{error:#}").contains("cannot be scaled"),
            "{error:#}"
        );
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn instance_reports_a_quota_and_runs_once_daprd_has_resources() {
    without_apps(|_, apps| {
        let hard = "--hard=requests.cpu=2,requests.memory=2Gi,limits.cpu=9,limits.memory=9Gi";
        apps.kube
            .run(&["create", "quota", "compute", hard])
            .unwrap();
        wait_until(apps, "the quota is enforced", || {
            !field(apps, "quota/compute", ".status.used").is_empty()
        });
        let strategies = [("replicas", "Deployment"), ("nodes", "DaemonSet")];
        for (name, strategy) in strategies {
            instance(apps, name, &json!({"strategy": strategy}));
            wait_for_reason(apps, name, "PodsRejected");
        }
        let report = cli(apps).command("check").output().unwrap().stdout;
        let report = String::from_utf8(report).unwrap();
        assert!(
            report.contains("PodsRejected") && report.contains("limits.cpu"),
            "{report}"
        );

        let annotations = json!({
            "dapr.io/sidecar-cpu-request": "10m", "dapr.io/sidecar-memory-request": "64Mi",
            "dapr.io/sidecar-cpu-limit": "1", "dapr.io/sidecar-memory-limit": "512Mi",
        });
        for (name, _) in strategies {
            patch_spec(
                apps,
                &format!("shared/{name}"),
                &json!({"annotations": annotations}),
            );
            wait_for_reason(apps, name, "InstancesReady");
        }
    });
}

fn wait_for_reason(apps: &Apps<'_>, name: &str, reason: &str) {
    wait_until(apps, &format!("{name} reports {reason}"), || {
        field(apps, &format!("shared/{name}"), &format!("{READY}.reason")) == reason
    });
}

fn wait_for_pods(apps: &Apps<'_>, count: usize) {
    wait_until(apps, &format!("{count} pods are ready"), || {
        instances(apps, "shop").len() == count
    });
}
