//! A Helm release on an API server of its own.

use std::{env, process::Command};

use anyhow::Result;
use serde_json::Value;
use tempfile::TempDir;
use trilby_e2e::Tutorial;
use trilby_test_process::output;
use trilby_test_tools::{ApiServer, DaprRelease};

use crate::chart::{helm, workspace};

/// No controller removes finalizers, so the API server must add none.
const API_FLAGS: [&str; 3] = [
    "--authorization-mode=AlwaysAllow",
    "--enable-garbage-collector=false",
    "--disable-admission-plugins=StorageObjectInUseProtection",
];

#[derive(Clone, Copy, Debug)]
pub(super) enum Chart {
    Dapr(DaprRelease),
    Trilby,
}

/// The way in which Helm updates the objects of a release.
#[derive(Clone, Copy, Debug)]
pub(super) enum Apply {
    /// Three-way merge patches, as for a release that Helm 3 or the Dapr CLI has installed.
    ClientSide,
    /// Server-side apply, the default of Helm 4.
    ServerSide,
}

/// The release `dapr` in the namespace `dapr-system`.
pub(super) struct Release {
    pub(super) api: ApiServer,
    apply: Apply,
    _folder: TempDir,
}

// === impl Release ===

impl Release {
    /// Starts an API server and installs `chart`, with values in `--set` syntax.
    pub(super) fn install(chart: Chart, apply: Apply, values: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let release = Self {
            api: ApiServer::start_with_flags(&workspace(), folder.path(), &API_FLAGS).unwrap(),
            apply,
            _folder: folder,
        };
        release.upgrade(chart, values).unwrap();
        release
    }

    /// Upgrades the release, and returns Helm's output with the chart's notes.
    pub(super) fn upgrade(&self, chart: Chart, values: &[&str]) -> Result<String> {
        let mut helm = self.helm();
        helm.args(["upgrade", "--install", "--create-namespace", "dapr"]);
        match chart {
            Chart::Trilby => helm.arg(workspace().join("charts/dapr")),
            Chart::Dapr(release) => helm
                .arg(release.module(&workspace())?.chart())
                .arg(format!("--set=global.tag={}", release.version())),
        };
        let is_server_side = matches!(self.apply, Apply::ServerSide);
        helm.args(["--reset-values", &format!("--server-side={is_server_side}")]);
        output(helm.args(values.iter().flat_map(|value| ["--set", value])))
    }

    /// Asserts that an upgrade to Trilby's chart fails with these texts, and changes no object.
    #[track_caller]
    pub(super) fn assert_refused(&self, values: &[&str], texts: &[&str]) {
        let before = self.versions();
        let error = format!("{:#}", self.upgrade(Chart::Trilby, values).unwrap_err());
        assert_eq!(self.versions(), before, "{error}");
        assert!(texts.iter().all(|text| error.contains(text)), "{error}");
    }

    /// Runs the commands in a section of a guide. Helm does not wait, because no pod ever starts.
    pub(super) fn follow(&self, guide: &str, heading: &str) {
        let steps = Tutorial::read_section(&workspace(), guide, heading).unwrap();
        let steps = steps.replace("-values --wait", "-values").unwrap();
        let bin = workspace().join(".cache/bin");
        let path = format!("{}:{}", bin.display(), env::var("PATH").unwrap());
        let result = steps.run(|bash| {
            bash.current_dir(workspace()).env("PATH", path);
            bash.env("KUBECONFIG", self.api.kubeconfig());
        });
        result.unwrap_or_else(|error| panic!("{heading}: {error:#}"));
    }

    pub(super) fn roll_back(&self) {
        output(self.helm().args(["rollback", "dapr"])).unwrap();
    }

    #[track_caller]
    pub(super) fn kubectl(&self, args: &[&str]) -> String {
        output(self.api.kubectl().arg("-n=dapr-system").args(args)).unwrap()
    }

    /// Returns the object `KIND/NAME`.
    pub(super) fn get(&self, object: &str) -> Value {
        serde_json::from_str(&self.kubectl(&["get", object, "-o=json"])).unwrap()
    }

    /// Returns the resource versions of the release's objects. Its Secrets include Helm's history.
    fn versions(&self) -> String {
        let kinds = "deployments,statefulsets,services,pvc,secrets,roles,serviceaccounts";
        let columns = "-o=custom-columns=:.kind,:.metadata.name,:.metadata.resourceVersion";
        self.kubectl(&["get", kinds, columns])
    }

    fn helm(&self) -> Command {
        let mut helm = helm();
        helm.env("KUBECONFIG", self.api.kubeconfig());
        helm.arg("--namespace=dapr-system");
        helm
    }
}
