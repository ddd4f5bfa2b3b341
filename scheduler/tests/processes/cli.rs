//! Tests the `dapr scheduler` command against a scheduler with the in-process store.

use std::{
    fs,
    net::Ipv4Addr,
    path::Path,
    process::{self, Command},
};

use tempfile::TempDir;
use trilby_test_tools::{Group, Progress, Tools};

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::later,
};

/// Returns the loopback address that the `dapr` command sees as `localhost`. The command connects
/// only to `localhost:2379`, so each test process needs its own address. The address is derived
/// from the process ID, which has at most 22 bits.
fn localhost() -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 64, 0, 0).to_bits() | process::id())
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn dapr_cli_lists_deletes_exports_and_imports_jobs() {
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

/// Runs `dapr scheduler` with the given arguments and returns its standard output.
fn dapr(folder: &TempDir, args: &[&str]) -> String {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let tools = Tools::ensure(&workspace, &[Group::Cli], Progress).unwrap();
    fs::write(
        folder.path().join("hosts"),
        format!("{} localhost", localhost()),
    )
    .unwrap();
    // Without a timeout, the command would wait for a server forever.
    let mut command = Command::new("timeout");
    command
        .args(["--verbose", &DEADLINE.as_secs().to_string(), "unshare"])
        .args(["--map-root-user", "--mount", "sh", "-c"])
        .arg("mount --bind hosts /etc/hosts && exec \"$0\" scheduler \"$@\"")
        .arg(tools.path("dapr"))
        .args(args)
        .current_dir(folder)
        .env("HOME", folder.path());
    let output = command.output().unwrap();
    let [printed, errors] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{args:?}: {printed}{errors}");
    printed
}
