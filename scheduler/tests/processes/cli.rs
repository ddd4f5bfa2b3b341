//! `dapr scheduler` and a scheduler that keeps the jobs itself.

use std::{
    fs,
    net::Ipv4Addr,
    path::Path,
    process::{self, Command},
};

use tempfile::TempDir;
use trilby_cluster::{Group, Progress, Tools};

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::later,
};

/// The command asks port 2379 of localhost and no other. It finds this address there, which is another
/// in each process: a process ID has 22 bits.
fn localhost() -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() | process::id())
}

#[tokio::test]
async fn the_dapr_command_finds_deletes_and_moves_jobs() {
    let address = format!("--etcd-client-listen-address={}", localhost());
    let [replica] = Replica::cluster(&["--etcd-in-process", &address, "--etcd-client-port=2379"]);
    let mut client = replica.client().await;
    for name in ["one", "two"] {
        client.schedule_job(later(name)).await.unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let listed = || {
        let list = dapr(&folder, &["list"]);
        ["app/app/one", "app/app/two"].map(|job| list.contains(job))
    };
    assert_eq!(listed(), [true, true]);
    assert!(dapr(&folder, &["get", "app/app/one"]).contains("app/app/one"));
    dapr(&folder, &["export", "-o", "jobs.bin"]);
    dapr(&folder, &["delete", "app/app/one"]);
    assert_eq!(listed(), [false, true]);
    dapr(&folder, &["delete-all", "app"]);
    assert_eq!(listed(), [false, false]);
    dapr(&folder, &["import", "-f", "jobs.bin"]);
    assert_eq!(listed(), [true, true]);
}

/// What `dapr scheduler` prints.
fn dapr(folder: &TempDir, words: &[&str]) -> String {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let tools = Tools::ensure(&workspace, &[Group::Cli], Progress).unwrap();
    fs::write(
        folder.path().join("hosts"),
        format!("{} localhost", localhost()),
    )
    .unwrap();
    // By itself it waits for a server without end.
    let mut command = Command::new("timeout");
    command
        .args(["--verbose", &DEADLINE.as_secs().to_string(), "unshare"])
        .args(["--map-root-user", "--mount", "sh", "-c"])
        .arg("mount --bind hosts /etc/hosts && exec \"$0\" scheduler \"$@\"")
        .arg(tools.path("dapr"))
        .args(words)
        .current_dir(folder)
        .env("HOME", folder.path());
    let output = command.output().unwrap();
    let [printed, errors] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{words:?}: {printed}{errors}");
    printed
}
