//! Tests Trilby as a subchart of a platform chart, with Helm 3 and Helm 4.

use std::{fs, path::Path};

use serde_json::json;
use trilby_e2e::{Install, Kube, disks};
use trilby_test_process::{output, summary};

use super::{tools, while_calling};
use crate::cluster::{late, load::DAPR, stage::with_exclusive_empty_cluster};

#[test]
#[ignore = "needs the local cluster"]
fn subchart_is_installed_upgraded_and_rolled_back_under_calls() {
    with_exclusive_empty_cluster(|install, apps| {
        let helm_4 = install.kube.control_plane();
        let helm_3 = helm_4.with_helm(
            tools(&[])
                .conda_program("kubernetes-helm=3.19.0", "helm")
                .unwrap(),
        );
        install.down().unwrap();
        let crds = install.workspace.join("charts/dapr/crds");
        output(
            helm_4
                .kubectl(&["delete", "--ignore-not-found", "--filename"])
                .arg(crds),
        )
        .unwrap();
        disks::provision(&helm_4, install.workspace).unwrap();
        let chart = tempfile::tempdir().unwrap();
        write_parent_chart(install, chart.path());
        let run = |helm: &Kube, args: &[&str]| {
            output(helm.helm(args).current_dir(&chart)).unwrap();
            install.ready().unwrap();
        };
        output(helm_3.helm(&["dependency", "build"]).current_dir(&chart)).unwrap();
        run(
            &helm_3,
            &["install", "platform", ".", "--create-namespace", "--wait"],
        );
        apps.up().unwrap();
        late::wait_until_reachable(apps, &["front".to_owned()], "back");

        let urls = [format!("{DAPR}/invoke/back/method/hello")];
        let outcome = while_calling(apps, &urls, 20, || {
            run(
                &helm_3,
                &[
                    "upgrade",
                    "platform",
                    ".",
                    "--wait",
                    "--set=dapr.global.logAsJson=true",
                ],
            );
            run(&helm_3, &["rollback", "platform", "--wait"]);
            run(
                &helm_4,
                &[
                    "upgrade",
                    "platform",
                    ".",
                    "--wait",
                    "--set=dapr.dapr_operator.logLevel=debug",
                ],
            );
            late::start(apps, "late", "dapr.io/config: demo");
            late::wait_until_reachable(apps, &["front".to_owned()], "late");
        });
        summary::outcome(format!("Upgrades and a rollback: {outcome}."));

        output(&mut helm_3.helm(&["uninstall", "platform", "--wait"])).unwrap();
        assert_eq!(
            helm_3.run(&["get", "deployments,statefulsets"]).unwrap(),
            ""
        );
        apps.down().unwrap();
        install.down().unwrap();
    });
}

/// Writes a chart that depends on Trilby's chart, and that has a global value of its own.
fn write_parent_chart(install: &Install<'_>, folder: &Path) {
    let repository = format!("file://{}/charts/dapr", install.workspace.display());
    let dependency = json!({"name": "dapr", "version": ">=0.0.0-0", "repository": repository, "condition": "dapr.enabled"});
    let chart = json!({"apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": [dependency]});
    let images = install.images;
    let values = json!({
        "global": {"environment": "test"},
        "dapr": {
            "enabled": true,
            "global": {"registry": images.registry, "tag": images.tag, "strictValues": true},
            "dapr_sidecar_injector": {"image": {"name": images.daprd}},
        },
    });
    fs::write(folder.join("Chart.yaml"), chart.to_string()).unwrap();
    fs::write(folder.join("values.yaml"), values.to_string()).unwrap();
}
