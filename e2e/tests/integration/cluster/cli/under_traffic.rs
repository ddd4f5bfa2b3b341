//! Changes the control plane with the `dapr` CLI while all apps call each other.

use std::process::Command;

use trilby_e2e::{Apps, CONTROL_PLANE, Install, pod, steps::roots};
use trilby_test_process::{output, until};

use super::{
    Dapr, TIMEOUT,
    repository::{DAPR_VERSION, DASHBOARD_VERSION},
    secret,
};
use crate::cluster::{
    late::wait_until_reachable,
    live_switch::{releases::Releases, traffic::during},
    stage::with_exclusive_cluster,
};

/// Checks that apps can call each other during upgrades and CA renewals. First, the `dapr` CLI
/// upgrades the release. Next, the CLI renews the CA in three different ways. Finally, a Helm
/// upgrade omits the certificates that the CLI set.
#[test]
#[ignore = "needs the local cluster"]
fn dapr_cli_upgrades_and_renews_certificates_under_traffic() {
    with_exclusive_cluster(|install, apps| {
        let dapr = Dapr::new(install);
        let names = ["front".to_owned(), "back".to_owned()];
        let pods = names.clone().map(|name| pod(apps.kube, &name).unwrap());
        let first = roots(install.kube).unwrap();
        // As in docs/guides/upgrade.md. The CLI takes placement's three replicas for HA mode.
        let one_replica = "--set global.ha.replicaCount=1";
        during(apps, &names, || {
            dapr.run(&format!("upgrade -k {} {one_replica}", dapr.values()))
        });
        dapr.healthy("1");
        assert!(dapr.run("mtls -k").contains("enabled"));
        ec_key(&dapr.folder.path().join("root.key"));
        for line in [
            "mtls renew-certificate -k --valid-until 30",
            "mtls renew-certificate -k --private-key root.key --valid-until 60 --restart",
        ] {
            let before = secret(install, "issuer.key");
            during(apps, &names, || {
                dapr.run(line);
                until("the issuer key changes", TIMEOUT, || {
                    Ok((secret(install, "issuer.key") != before).then_some(()))
                })
                .unwrap();
                install.ready().unwrap();
            });
        }
        renew_from_files(&dapr, apps, &names);
        during(apps, &names, || upgrade_with_helm(install));
        let root = first.split_inclusive("-----END CERTIFICATE-----").next();
        let root = root.unwrap().trim();
        assert!(
            roots(install.kube).unwrap().contains(root),
            "the root that running sidecars trust was removed"
        );
        let now = names.clone().map(|name| pod(apps.kube, &name).unwrap());
        assert_eq!(now, pods, "a pod was replaced");
    });
}

/// Upgrades the release with Helm, without passing the certificates that the `dapr` CLI set
/// earlier. This upgrade empties the trust bundle Secret, and sentry must restore the Secret's
/// contents.
fn upgrade_with_helm(install: &Install<'_>) {
    let kept = secret(install, "issuer.key");
    install.up().unwrap();
    until("sentry restores the issuer key", TIMEOUT, || {
        Ok((secret(install, "issuer.key") == kept).then_some(()))
    })
    .unwrap();
}

/// Renews the CA from certificate files, using only the files that `dapr mtls export` writes.
fn renew_from_files(dapr: &Dapr<'_>, apps: &Apps<'_>, names: &[String]) {
    dapr.run("mtls export -o again");
    let line = "mtls renew-certificate -k --ca-root-certificate again/ca.crt \
                --issuer-private-key again/issuer.key --issuer-public-certificate again/issuer.crt";
    during(apps, names, || dapr.run(line));
    let incomplete = dapr.try_run("mtls renew-certificate -k --ca-root-certificate again/ca.crt");
    assert!(incomplete.is_err());
}

fn ec_key(file: &std::path::Path) {
    let mut openssl = Command::new("openssl");
    openssl.args([
        "ecparam",
        "-name",
        "prime256v1",
        "-genkey",
        "-noout",
        "-out",
    ]);
    output(openssl.arg(file)).unwrap();
}

/// Checks that the `dapr` CLI can switch from Dapr to Trilby and back, although the CLI resets all
/// chart values. While Trilby runs, the test also reapplies Dapr's CRDs.
#[test]
#[ignore = "needs the local cluster"]
fn dapr_cli_switches_from_dapr_to_trilby_and_back() {
    with_exclusive_cluster(|install, apps| {
        let dapr = Dapr::new(install);
        let releases = Releases::prepare(install, false);
        releases.reinstall_with_dapr(apps);
        let names = ["front".to_owned(), "back".to_owned()];
        for name in &names {
            wait_until_reachable(apps, &names, name);
        }
        let pods = names.clone().map(|name| pod(apps.kube, &name).unwrap());
        let root = releases.root();
        during(apps, &names, || {
            dapr.run(&format!("upgrade -k {}", dapr.values()));
            install.ready().unwrap();
            dapr.healthy("1");
            apply_dapr_crds(install, &releases);
        });
        let images: Vec<String> = releases
            .dapr_image_values()
            .iter()
            .map(|value| format!("--set {value}"))
            .collect();
        let daprd = &releases.daprd;
        let back = format!(
            "upgrade -k --runtime-version {DAPR_VERSION} \
             --set dapr_sidecar_injector.image.name={daprd} {}",
            images.join(" ")
        );
        during(apps, &names, || {
            releases.stop_placement();
            dapr.run(&back)
        });
        assert!(
            releases.roots().contains(&root),
            "the root certificate was removed"
        );
        let now = names.clone().map(|name| pod(apps.kube, &name).unwrap());
        assert_eq!(now, pods, "a pod was replaced");
        // Switch to Trilby first. Dapr's sentry would generate a new root instead of restoring the
        // Secret.
        dapr.run(&format!("upgrade -k {}", dapr.values()));
        upgrade_with_helm(install);
    });
}

/// Applies Dapr's CRDs. Their conversion webhook has no CA bundle and refers to a namespace that
/// does not exist. The operator must fix both problems.
fn apply_dapr_crds(install: &Install<'_>, releases: &Releases<'_>) {
    let sample = install.workspace.join("config/samples/subscription.yaml");
    let sample = ["--filename", sample.to_str().unwrap()];
    let run = |args: &[&str]| install.kube.run(args).unwrap();
    run(&[&["apply", "--namespace", "default"], &sample[..]].concat());
    releases.apply_dapr_crds();
    until(
        "Subscriptions can be read in both versions",
        TIMEOUT,
        || {
            let read = |version| {
                let kind = format!("subscriptions.{version}.dapr.io");
                install.kube.run(&["get", &kind, "--namespace", "default"])
            };
            Ok((read("v1alpha1").is_ok() && read("v2alpha1").is_ok()).then_some(()))
        },
    )
    .unwrap();
    run(&[&["delete", "--namespace", "default"], &sample[..]].concat());
}

/// Checks that the apps keep running while the `dapr` CLI uninstalls and reinstalls their control
/// plane.
#[test]
#[ignore = "needs the local cluster"]
fn dapr_cli_uninstalls_and_reinstalls() {
    with_exclusive_cluster(|install, apps| {
        let dapr = Dapr::new(install);
        let names = ["front".to_owned(), "back".to_owned()];
        let before = roots(install.kube).unwrap();
        assert!(!before.is_empty(), "the trust bundle is empty");
        assert!(dapr.run("uninstall -k").contains("successfully"));
        assert_clean_uninstall(install);
        assert_eq!(
            roots(install.kube).unwrap(),
            before,
            "the trust bundle should survive the uninstall"
        );
        dapr.run(&format!(
            "init -k --wait --dashboard-version {DASHBOARD_VERSION} {}",
            dapr.values()
        ));
        assert!(dapr.run("status -k").contains("dapr-dashboard"));
        let args = ["uninstall", "dapr-dashboard", "--namespace", CONTROL_PLANE];
        output(&mut install.kube.helm(&args)).unwrap();
        install.ready().unwrap();
        dapr.healthy("1");
        assert!(
            roots(install.kube).unwrap().contains(before.trim()),
            "the root certificate was replaced"
        );
        during(apps, &names, || ());
    });
}

/// Asserts that the uninstall removed the webhook configurations and the pods, and kept the Dapr
/// resources.
fn assert_clean_uninstall(install: &Install<'_>) {
    for kind in [
        "mutatingwebhookconfiguration/dapr-sidecar-injector",
        "validatingwebhookconfiguration/dapr-resource-validation",
    ] {
        let args = ["get", kind, "--ignore-not-found"];
        assert_eq!(install.kube.run(&args).unwrap().trim(), "");
    }
    let args = ["get", "components.dapr.io"];
    assert!(install.kube.run(&args).unwrap().contains("statestore"));
    until("the pods are gone", TIMEOUT, || {
        let args = ["get", "pods", "--namespace", CONTROL_PLANE];
        Ok(install.kube.run(&args)?.trim().is_empty().then_some(()))
    })
    .unwrap();
}
