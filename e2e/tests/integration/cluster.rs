//! End-to-end tests on a real cluster. `cargo xtask test` starts the cluster and sets the
//! environment variables. Each test runs its apps in its own namespace.

mod check;
mod cli;
mod console;
mod control_plane_restore;
mod disaster_recovery;
mod ecosystem;
mod injector_outage;
mod jobs;
mod keys;
mod late;
mod live_switch;
mod load;
mod mesh;
mod network_policies;
mod no_bare_pod;
mod packets;
mod parity;
mod placement;
mod resources;
mod restored_pod;
mod revisions;
mod rolling_restart;
mod rollouts;
mod rotation;
mod scheduler;
mod scheduler_postgresql;
mod scheduler_scaling;
mod secrets;
mod services;
mod shared;
mod silent_api_server;
mod slow_api_server;
mod stage;
mod three_nodes;
mod tutorials;
mod unreachable;

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use trilby_e2e::{
    Apps, CONTROL_PLANE, Install, Kube, SERVICES, disks, hosted, pod,
    steps::{SHARED_STEPS, SLOW_STEPS, STEPS, change_model},
};
use trilby_test_process::{output, until};

use stage::{with_apps, with_own_control_plane, without_apps, workspace};

#[test]
#[ignore = "needs the local cluster"]
fn all_demo_steps_pass() {
    with_apps(|_, apps| {
        for (claim, step) in STEPS.into_iter().chain(SLOW_STEPS) {
            let proof = step(apps).unwrap_or_else(|error| panic!("{claim}: {error:#}"));
            println!("{claim}: {proof}");
        }
        println!("{}", hosted::demonstrate(&keys::PROGRAMS, apps).unwrap());
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn all_demo_steps_with_shared_instances_pass() {
    with_apps(|_, apps| {
        for (claim, step) in SHARED_STEPS {
            let proof = step(apps).unwrap_or_else(|error| panic!("{claim}: {error:#}"));
            println!("{claim}: {proof}");
        }
        // Four pods get two replicas, as the demo's ten do. More would starve the concurrent tests.
        let report = |claim: &str, proof: &str| println!("{claim}: {proof}");
        println!("{}", change_model(apps, 4, report).unwrap());
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn demo_rejects_a_control_plane_that_it_did_not_install() {
    without_apps(|install, _| {
        // Only the Helm release matters here, so the chart is empty.
        let checkout = tempfile::tempdir().unwrap();
        let workspace = checkout.path();
        let chart = checkout.path().join("charts/dapr");
        fs::create_dir_all(&chart).unwrap();
        let empty = "{apiVersion: v2, name: dapr, version: 1.0.0}";
        fs::write(chart.join("Chart.yaml"), empty).unwrap();
        let kube = &install.kube.clone().with_revision();
        let demo = Install {
            kube,
            workspace,
            ..*install
        };
        let control_plane = kube.control_plane();
        let assert_rejected_after = |args: &[&str]| {
            output(control_plane.helm(args).current_dir(&chart)).unwrap();
            let error = demo.ensure_owned_by_demo().unwrap_err().to_string();
            assert!(error.contains("no release of the demo"), "{error}");
        };
        demo.ensure_owned_by_demo().unwrap();
        demo.up().unwrap();
        // If the pending release were kept, the second install would be an upgrade and count as the
        // user's release.
        let pending = "label secret sh.helm.release.v1.dapr.v1 --overwrite status=pending-install";
        let pending: Vec<_> = pending.split(' ').collect();
        control_plane.run(&pending).unwrap();
        demo.remove_pending().unwrap();
        demo.up().unwrap();
        demo.remove_pending().unwrap();
        demo.ensure_owned_by_demo().unwrap();
        assert_rejected_after(&["upgrade", "dapr", "."]);
        assert_rejected_after(&["uninstall", "dapr"]);
        assert_rejected_after(&["install", "dapr", "."]);
        control_plane.delete_namespace().unwrap();
        demo.ensure_owned_by_demo().unwrap();
        disks::remove(kube, workspace, kube.namespace()).unwrap();
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn a_sample_of_every_kind_is_accepted() {
    without_apps(|install, _| {
        let samples = workspace().join("config/samples").display().to_string();
        let args = ["apply", "--filename", &samples];
        let applied = install.kube.run(&args).unwrap();
        for kind in [
            "component.dapr.io",
            "configuration.dapr.io",
            "subscription.dapr.io",
            "resiliency.dapr.io",
            "httpendpoint.dapr.io",
            "mcpserver.dapr.io",
            "workflowaccesspolicy.dapr.io",
            "sharedinstance.trilby.dev",
        ] {
            assert!(applied.contains(kind), "no sample of {kind}: {applied}");
        }
        let args = ["delete", "--filename", &samples];
        install.kube.run(&args).unwrap();
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn control_plane_meets_restricted_pod_security() {
    without_apps(|install, _| {
        let label = "pod-security.kubernetes.io/enforce=restricted";
        let args = [
            "label",
            "--dry-run=server",
            "--overwrite",
            "namespace",
            CONTROL_PLANE,
            label,
        ];
        let printed = install.kube.run_with_stdin(&args, "").unwrap();
        assert!(
            printed.contains("labeled") && !printed.contains("violate"),
            "{printed}"
        );
    });
}

/// Checks that calls from `front` to `back` keep working when control plane pods are deleted. The
/// test deletes the pods of each service. New sidecars must work afterwards.
#[test]
#[ignore = "needs the local cluster"]
fn sidecars_survive_restart_of_each_service() {
    with_own_control_plane(&[], |install, apps| {
        load::wait_for_response(apps, "front", "call/back/hello", late::DISCOVERY_TIMEOUT);
        for (workload, label) in SERVICES {
            let kube = install.kube;
            let selector = format!("app={label}");
            let args = ["delete", "pod", "--wait=false", "--selector", &selector];
            kube.control_plane().run(&args).unwrap();
            let calls = call_for(kube, Duration::from_secs(5));
            let calls = calls
                .with_context(|| format!("a call failed while {workload} was restarting"))
                .unwrap();
            install.ready().unwrap();
            println!("{workload}: {calls} calls, none failed");
            until("both sidecars are ready", Duration::from_mins(1), || {
                Ok((pod(kube, "front").is_ok() && pod(kube, "back").is_ok()).then_some(()))
            })
            .unwrap();
        }
        restart(apps).unwrap();
        call_for(install.kube, Duration::from_secs(1)).unwrap();
    });
}

/// Makes `front` call `back` for the given time, and returns the number of calls. Stops at the
/// first failed call.
fn call_for(kube: &Kube, time: Duration) -> Result<u32> {
    let front = pod(kube, "front")?;
    let back = pod(kube, "back")?;
    let started = Instant::now();
    let mut calls = 0;
    while started.elapsed() < time {
        let response = kube.call(&front, "call/back/hello", None)?;
        anyhow::ensure!(response == back, "call {calls}: {response}");
        calls += 1;
    }
    Ok(calls)
}

/// Restarts the apps. Starting the new pods requires a working injector, sentry, operator and
/// placement.
fn restart(apps: &Apps<'_>) -> Result<()> {
    let args = ["rollout", "restart", "deployment/front", "deployment/back"];
    apps.kube.run(&args)?;
    apps.ready()?;
    let call_back = |kube: &Kube| kube.call(&pod(kube, "front")?, "call/back/hello", None);
    until(
        "front reaches the new pod of back",
        Duration::from_mins(1),
        || {
            Ok(call_back(apps.kube)
                .ok()
                .filter(|response| response.starts_with("back-")))
        },
    )?;
    Ok(())
}
