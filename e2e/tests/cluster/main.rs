//! The product on a real cluster. `cargo xtask test` brings the cluster up and sets the
//! environment; each test has applications in a namespace of its own.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test may fail loudly")]

mod check;
mod cli;
mod jobs;
mod late;
mod live_switch;
mod load;
mod no_bare_pod;
mod packets;
mod placement;
mod resources;
mod revisions;
mod rolling_restart;
mod rotation;
mod scheduler;
mod scheduler_scaling;
mod shared;
mod silent_api_server;
mod stage;
mod unreachable;

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use trilby_cluster::{output, until};
use trilby_e2e::{
    Apps, CONTROL_PLANE, Install, Kube, SERVICES, disks,
    steps::{STEPS, pod},
};

use stage::{stage, with_own_control_plane, without_apps, workspace};

#[test]
fn the_main_job_from_end_to_end() {
    stage(|_, apps| {
        for (claim, step) in STEPS {
            let proof = step(apps).unwrap_or_else(|error| panic!("{claim}: {error:#}"));
            println!("{claim}: {proof}");
        }
    });
}

#[test]
fn the_demo_leaves_alone_a_control_plane_that_it_did_not_install() {
    without_apps(|install, _| {
        // Only the release matters, so its chart is empty.
        let checkout = tempfile::tempdir().unwrap();
        let (workspace, chart) = (checkout.path(), checkout.path().join("charts/dapr"));
        fs::create_dir_all(&chart).unwrap();
        let empty = "{apiVersion: v2, name: dapr, version: 1.0.0}";
        fs::write(chart.join("Chart.yaml"), empty).unwrap();
        let kube = &install.kube.clone().with_revision();
        let (demo, theirs) = (
            Install {
                kube,
                workspace,
                ..*install
            },
            kube.control_plane(),
        );
        let is_refused_after = |words: &[&str]| {
            output(theirs.helm(words).current_dir(&chart)).unwrap();
            let refusal = demo.ensure_ours().unwrap_err().to_string();
            assert!(refusal.contains("no release of the demo"), "{refusal}");
        };
        demo.ensure_ours().unwrap();
        demo.up().unwrap();
        // Had the record stayed, the second would be an upgrade, and count as the user's.
        let pending = "label secret sh.helm.release.v1.dapr.v1 --overwrite status=pending-install";
        let pending: Vec<_> = pending.split(' ').collect();
        theirs.run(&pending).unwrap();
        demo.remove_pending().unwrap();
        demo.up().unwrap();
        demo.remove_pending().unwrap();
        demo.ensure_ours().unwrap();
        is_refused_after(&["upgrade", "dapr", "."]);
        is_refused_after(&["uninstall", "dapr"]);
        is_refused_after(&["install", "dapr", "."]);
        theirs.delete_namespace().unwrap();
        demo.ensure_ours().unwrap();
        disks::remove(kube, workspace, kube.namespace()).unwrap();
    });
}

#[test]
fn a_sample_of_every_kind_is_accepted() {
    without_apps(|install, _| {
        let samples = workspace().join("config/samples").display().to_string();
        let words = ["apply", "--filename", &samples];
        let said = install.kube.run(&words).unwrap();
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
            assert!(said.contains(kind), "no sample of {kind}: {said}");
        }
        let words = ["delete", "--filename", &samples];
        install.kube.run(&words).unwrap();
    });
}

#[test]
fn the_control_plane_runs_restricted() {
    without_apps(|install, _| {
        let label = "pod-security.kubernetes.io/enforce=restricted";
        let words = [
            "label",
            "--dry-run=server",
            "--overwrite",
            "namespace",
            CONTROL_PLANE,
            label,
        ];
        let said = install.kube.feed(&words, "").unwrap();
        assert!(
            said.contains("labeled") && !said.contains("violate"),
            "{said}"
        );
    });
}

/// Each pod of the control plane is deleted while front calls back; every call in between works,
/// and afterwards a new sidecar gets everything it needs.
#[test]
fn sidecars_outlive_each_service_of_the_control_plane() {
    with_own_control_plane(&[], |install, apps| {
        load::reached(apps, "front", "call/back/hello", late::FOUND);
        for (workload, label) in SERVICES {
            let kube = install.kube;
            let selector = format!("app={label}");
            let words = ["delete", "pod", "--wait=false", "--selector", &selector];
            kube.control_plane().run(&words).unwrap();
            let calls = call_for(kube, Duration::from_secs(5));
            let calls = calls
                .with_context(|| format!("while {workload} was gone"))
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

/// Calls back through front until the time is over; counts, and fails at the first failed call.
fn call_for(kube: &Kube, time: Duration) -> Result<u32> {
    let (front, back) = (pod(kube, "front")?, pod(kube, "back")?);
    let (begun, mut calls) = (Instant::now(), 0);
    while begun.elapsed() < time {
        let answer = kube.call(&front, "call/back/hello", None)?;
        anyhow::ensure!(answer == back, "call {calls}: {answer}");
        calls += 1;
    }
    Ok(calls)
}

/// New pods need the injector, sentry, operator and placement once more.
fn restart(apps: &Apps<'_>) -> Result<()> {
    let words = ["rollout", "restart", "deployment/front", "deployment/back"];
    apps.kube.run(&words)?;
    apps.ready()?;
    let reached = |kube: &Kube| kube.call(&pod(kube, "front")?, "call/back/hello", None);
    until("front reaches the new back", Duration::from_mins(1), || {
        Ok(reached(apps.kube)
            .ok()
            .filter(|answer| answer.starts_with("back-")))
    })?;
    Ok(())
}
