//! Times the commands that read a cluster or files. The control of a command is `kubectl get --raw`
//! for its large lists, which downloads the objects without parsing them.

use std::{fs::File, path::Path, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tokio::{
    process::Command,
    time::{Instant, timeout},
};
use trilby_test_tools::ApiServer;

use crate::{figures::Figure, poll::DEADLINE};

const NAMESPACES: &str = "/api/v1/namespaces";
const DEPLOYMENTS: &str = "/apis/apps/v1/deployments";
const KEYS: &str = "/apis/trilby.dev/v1alpha1/apikeys";
const INSTANCES: &str = "/apis/trilby.dev/v1alpha1/sharedinstances";

/// The commands that read the same lists, and the paths of those lists.
const GROUPS: [(&[&str], &[&str]); 4] = [
    (
        &["check --all"],
        &[
            NAMESPACES,
            DEPLOYMENTS,
            KEYS,
            INSTANCES,
            "/api/v1/pods",
            "/apis/dapr.io/v1alpha1/components",
            "/apis/dapr.io/v1alpha1/configurations",
            "/apis/dapr.io/v2alpha1/subscriptions",
        ],
    ),
    (
        &[
            "check --all -n crowd",
            "check --all -n crowd -o json",
            "check --all -n crowd -o sarif",
            "check --all -n crowd -o junit",
        ],
        &[
            "/api/v1/namespaces/crowd/pods",
            "/apis/apps/v1/namespaces/crowd/deployments",
            "/apis/dapr.io/v1alpha1/namespaces/crowd/components",
            "/apis/dapr.io/v2alpha1/namespaces/crowd/subscriptions",
            "/apis/trilby.dev/v1alpha1/namespaces/crowd/apikeys",
            "/apis/trilby.dev/v1alpha1/namespaces/crowd/sharedinstances",
        ],
    ),
    (
        &["rollout plan --image daprd:1.19.0"],
        &[
            NAMESPACES,
            DEPLOYMENTS,
            "/api/v1/pods?labelSelector=dapr.io/app-id",
        ],
    ),
    (&["key list --all-namespaces"], &[KEYS, INSTANCES]),
];

/// Runs each command and each control once. Writes the commands' output to files in `output`.
pub(super) async fn measure(
    program: &Path,
    server: &ApiServer,
    manifests: &Path,
    output: &Path,
) -> Result<Vec<Figure>> {
    let trilby = async |arguments: &str, file: Option<&Path>| -> Result<Figure> {
        let mut command = Command::new(program);
        command.args(arguments.split(' ')).args(file);
        command.env("KUBECONFIG", server.kubeconfig());
        command.stdout(File::create(output.join(arguments.replace(' ', "_")))?);
        let start = Instant::now();
        // `trilby check` exits with status 1 if it has critical findings.
        finish(command, i32::from(arguments.starts_with("check"))).await?;
        let measure = format!("`trilby {arguments}`");
        Ok(Figure::millis(measure, start.elapsed()))
    };
    let mut figures = Vec::new();
    for (commands, lists) in GROUPS {
        // The control runs first, so that no command waits for the API server to fill its caches.
        let control = download(server, lists).await?;
        for arguments in commands {
            figures.push(trilby(arguments, None).await?);
        }
        let measure = format!(
            "Control: `kubectl get --raw` of the same lists#{}",
            commands[0]
        );
        figures.push(Figure::millis(measure, control));
    }
    figures.push(trilby("check --all --filename", Some(manifests)).await?);
    Ok(figures)
}

/// Downloads all `lists` concurrently, and returns the time that it took.
async fn download(server: &ApiServer, lists: &[&str]) -> Result<Duration> {
    let start = Instant::now();
    let downloads = lists.iter().map(|path| {
        let mut kubectl = Command::from(server.kubectl());
        kubectl.args(["get", "--disable-compression", "--raw", path]);
        kubectl.stdout(Stdio::null());
        finish(kubectl, 0)
    });
    try_join_all(downloads).await?;
    Ok(start.elapsed())
}

/// Runs a command, and fails if its exit status is above `max_status`.
async fn finish(mut command: Command, max_status: i32) -> Result<()> {
    let status = timeout(DEADLINE, command.kill_on_drop(true).status()).await;
    let command = command.as_std();
    let status = status.with_context(|| format!("failed to run {command:?}"))??;
    let is_expected = status.code().is_some_and(|code| code <= max_status);
    ensure!(is_expected, "failed to run {command:?}: {status}");
    Ok(())
}
