//! Follows the migration guide on a cluster that appears to run Dapr 1.19.
//!
//! Dapr 1.19 cannot be built for the tests. The chart and `trilby check` look only at tags and
//! objects, so the test gives Dapr 1.18 the version, the tags and the additional Role of 1.19.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use trilby_cluster::images;
use trilby_e2e::{Apps, Install, disks, pod};
use trilby_test_process::output;
use trilby_test_tools::{DaprRelease, Group, Progress, Tools};

use super::{Sidecars, join, releases::Releases, traffic::during};
use crate::cluster::{
    late,
    stage::{local_cluster, with_exclusive_empty_cluster},
    tutorials::use_local_cluster,
};

const REGISTRY: &str = "docker.io/local/dapr";
const VERSION: &str = "1.19.2";
const DAPRD: &str = "docker.io/local/dapr/daprd:1.19.2";
const SWITCH: &str =
    "helm upgrade dapr charts/dapr --namespace dapr-system --reset-values -f values.yaml --wait";
const CHECK: &str = concat!(
    "trilby check --to ",
    env!("CARGO_PKG_VERSION"),
    " --values values.yaml"
);

const ROLE: &str = "
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: dapr-scheduler-pods}
rules: [{apiGroups: [''], resources: [pods], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: dapr-scheduler-pods}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: dapr-scheduler-pods}
subjects: [{kind: ServiceAccount, name: dapr-scheduler, namespace: dapr-system}]
";
const FAST_PATH: &str =
    r#"{"spec": {"features": [{"name": "WorkflowsFastPath", "enabled": true}]}}"#;

#[test]
#[ignore = "needs the local cluster"]
fn switch_and_way_back_keep_the_version_of_the_sidecars() {
    with_exclusive_empty_cluster(|install, apps| {
        let releases = Releases::prepare(install, false);
        releases.remove(apps);
        let user = User::install_dapr(install);
        releases.wait_for_the_webhook();
        apps.up().unwrap();
        let mut names = vec!["front".to_owned(), "back".to_owned()];
        for name in &names {
            late::wait_until_reachable(apps, &names, name);
        }
        let before = Sidecars::of(apps);

        user.follow("helm get values");
        user.select_trilbys_images();
        assert_downgrade_is_refused(&user, apps);
        user.keep_the_sidecar_image();
        println!("{}", user.run(CHECK).unwrap());

        during(apps, &names, || {
            assert_stalled_switch_keeps_the_role(&user);
            user.run(SWITCH).unwrap();
        });
        join_with_the_same_sidecar(apps, &mut names, "trilby");
        user.run(SWITCH).unwrap();
        assert!(!user.scheduler_may_list_pods());

        println!("{}", user.follow("--values dapr-values.yaml"));
        during(apps, &names, || user.follow("--cascade=foreground"));
        releases.wait_for_the_webhook();
        let release = user.run("helm get metadata dapr -n dapr-system").unwrap();
        assert!(release.contains("\nVERSION: 1.19.2\n"), "{release}");
        assert!(user.scheduler_may_list_pods());
        join_with_the_same_sidecar(apps, &mut names, "dapr");
        during(apps, &names, || ());
        assert_eq!(before.current(apps), before);
        releases.remove(apps);
    });
}

fn assert_downgrade_is_refused(user: &User<'_>, apps: &Apps<'_>) {
    let patch = ["patch", "configuration/demo", "--type=merge", "--patch"];
    apps.kube.run(&[&patch[..], &[FAST_PATH]].concat()).unwrap();
    let report = user.run(&format!("! {CHECK}")).unwrap();
    println!("{report}");
    for reason in ["SidecarsWillBeDowngraded", "SidecarWillLoseFeature"] {
        assert!(report.contains(reason), "{report}");
    }
    let refusal = user.run(&format!("! {SWITCH} 2>&1")).unwrap();
    println!("{refusal}");
    assert!(refusal.contains(&format!("name={DAPRD}")), "{refusal}");
    let history = user.run("helm history dapr -n dapr-system").unwrap();
    assert_eq!(history.lines().count(), 2, "{history}");
}

/// Dapr's replicas need the Role to restart while the first of Trilby's cannot start.
fn assert_stalled_switch_keeps_the_role(user: &User<'_>) {
    let stalled = SWITCH.replace("--wait", "--set dapr_scheduler.image.name=missing");
    for _ in 0..2 {
        user.run(&stalled).unwrap();
        assert!(user.scheduler_may_list_pods());
    }
}

fn join_with_the_same_sidecar(apps: &Apps<'_>, names: &mut Vec<String>, round: &str) {
    let name = join(apps, names, round);
    let pod = pod(apps.kube, &name).unwrap();
    let image = r#"--output=jsonpath={.spec.containers[?(@.name=="daprd")].image}"#;
    assert_eq!(apps.kube.run(&["get", "pod", &pod, image]).unwrap(), DAPRD);
    names.push(name);
}

/// An administrator's shell, whose directory has both charts and the saved values.
struct User<'a> {
    install: &'a Install<'a>,
    folder: tempfile::TempDir,
}

// === impl User ===

impl<'a> User<'a> {
    fn install_dapr(install: &'a Install<'a>) -> Self {
        let groups = [Group::Originals, Group::Daprd];
        let tools = Tools::ensure(install.workspace, &groups, Progress).unwrap();
        let images = images::dapr_release(&tools, REGISTRY, VERSION).unwrap();
        local_cluster().load(&images, Progress).unwrap();
        disks::provision(install.kube, install.workspace).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let user = Self { install, folder };
        user.write_charts(
            &DaprRelease::Control
                .module(install.workspace)
                .unwrap()
                .chart(),
        );
        user.run(&format!(
            "helm install dapr dapr-{VERSION}.tgz -n dapr-system --create-namespace --wait \
             --set global.registry={REGISTRY},global.tag={VERSION} \
             --set dapr_sidecar_injector.sidecarDropALLCapabilities=true"
        ))
        .unwrap();
        user
    }

    fn write_charts(&self, dapr_chart: &Path) {
        let trilby = self.install.workspace.join("charts");
        std::os::unix::fs::symlink(trilby, self.file("charts")).unwrap();
        let copy = format!("cp -r --no-preserve=mode '{}' dapr", dapr_chart.display());
        self.run(&copy).unwrap();
        fs::write(self.file("dapr/templates/scheduler_pods.yaml"), ROLE).unwrap();
        let package = format!("helm package dapr --version {VERSION}");
        self.run(&package).unwrap();
    }

    /// Replaces the values that select Dapr's images.
    fn select_trilbys_images(&self) {
        let images = self.install.images;
        let values = fs::read_to_string(self.file("values.yaml")).unwrap();
        let values = values.replace(VERSION, &images.tag);
        let values = values.replace(REGISTRY, &images.registry);
        fs::write(self.file("values.yaml"), values).unwrap();
    }

    fn keep_the_sidecar_image(&self) {
        let image = self.follow("SIDECAR_IMAGE");
        assert_eq!(image.trim(), DAPRD);
        let section = "dapr_sidecar_injector:\n";
        let values = fs::read_to_string(self.file("values.yaml")).unwrap();
        let values = values.replace(section, &format!("{section}  image: {{name: {DAPRD}}}\n"));
        fs::write(self.file("values.yaml"), values).unwrap();
    }

    fn scheduler_may_list_pods(&self) -> bool {
        let account = "system:serviceaccount:dapr-system:dapr-scheduler";
        let review = format!("kubectl auth can-i list pods -n dapr-system --as {account} || true");
        self.run(&review).unwrap().trim() == "yes"
    }

    /// Runs the code block of the migration guide that contains `text`. A file stands in for each
    /// version in Dapr's chart repository.
    fn follow(&self, text: &str) -> String {
        let guide = self.install.workspace.join("docs/guides/migrate.md");
        let guide = fs::read_to_string(guide).unwrap();
        let mut blocks = guide
            .split("```")
            .filter_map(|part| part.strip_prefix("shell"));
        let block = blocks.find(|block| block.contains(text)).unwrap();
        let saved_chart = r#""dapr-$(cat dapr-version.txt).tgz""#;
        let repository = r#"dapr/dapr --version "$(cat dapr-version.txt)""#;
        self.run(&block.replace(repository, saved_chart)).unwrap()
    }

    fn run(&self, script: &str) -> Result<String> {
        let mut bash = Command::new("bash");
        use_local_cluster(bash.current_dir(&self.folder));
        output(bash.args(["-euo", "pipefail", "-c", script]))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}
