//! Tests that a broken sidecar image reaches only one workload, which then recovers.

use std::{fs, time::Instant};

use serde_json::json;
use trilby_cluster::images;
use trilby_e2e::{Apps, modes::TestApp, rollout};
use trilby_packaging::image::{Image, Tree};
use trilby_test_tools::Progress;

use super::{cli, opt_out_front, tools, wait_for_phase};
use crate::cluster::{
    load::{self, DAPR},
    stage::{local_cluster, with_own_control_plane},
};

const UNPULLABLE: &str = "localhost:1/daprd:1.18.2";
const CRASHING: &str = "docker.io/local/daprd:1.18.2-crashing";
const INCOMPLETE: &str = "docker.io/local/daprd:1.18.2-incomplete";

#[test]
#[ignore = "needs the local cluster"]
fn each_broken_image_stops_at_the_canary() {
    load_broken_images();
    with_own_control_plane(&[rollout::SHUTDOWN_DELAY], |install, apps| {
        add_component_that_needs_a_file(apps);
        opt_out_front(apps);
        TestApp::new("other", Some("sidecar")).up(apps).unwrap();
        let urls = [format!("{DAPR}/invoke/back/method/hello")];
        for (image, reason) in [
            (UNPULLABLE, "SidecarCannotStart"),
            (CRASHING, "SidecarCrashing"),
            (INCOMPLETE, "SidecarDegraded"),
        ] {
            let started = Instant::now();
            let outcome = load::while_calling(apps, &urls, 10, || {
                rollout::start(install, image, &[]).unwrap();
                let status = wait_for_phase(apps, "Halted");
                assert_eq!(status["failure"]["reason"], reason, "{status:#}");
                assert_eq!(status["failure"]["workload"]["name"], "back");
            });
            println!(
                "{reason}: restored after {:.0?}; {outcome}",
                started.elapsed()
            );
            let running = rollout::images(apps, "").unwrap();
            assert_eq!(running, [install.images.daprd.as_str(); 3]);
            let other = apps.kube.json(&["get", "deployment", "other"]).unwrap();
            assert_eq!(other["metadata"]["generation"], 1);
        }
        println!("{:#}", cli(apps, &["status"]).unwrap_err());
        // A new app must not get the image of the halted rollout.
        TestApp::new("new", Some("sidecar")).up(apps).unwrap();
        let running = rollout::images(apps, "app=new").unwrap();
        assert_eq!(running, [install.images.daprd.as_str()]);
    });
}

fn load_broken_images() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("daprd");
    fs::copy("/bin/false", &program).unwrap();
    let crashing = images::from_host(CRASHING, &program).unwrap();
    let base = Tree::system().into_layer().unwrap();
    let incomplete = Image::new(INCOMPLETE, base, &[tools().path("daprd")]).unwrap();
    let images = [crashing, incomplete];
    local_cluster().load(&images, Progress).unwrap();
}

/// The incomplete image lacks the file, so its daprd starts without this Component.
fn add_component_that_needs_a_file(apps: &Apps<'_>) {
    let component = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "partner"},
        "spec": {
            "type": "bindings.http", "version": "v1", "ignoreErrors": true,
            "metadata": [
                {"name": "url", "value": "https://partner.example"},
                {"name": "MTLSRootCA", "value": "/etc/ssl/certs/ca-certificates.crt"},
            ],
        },
    });
    apps.kube.apply(&component.to_string()).unwrap();
}
