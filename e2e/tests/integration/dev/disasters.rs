//! Tests `trilby scheduler` with `trilby server`, as docs/guides/disaster-recovery.md and
//! docs/guides/scheduler-postgresql.md describe it.

use std::{fs, path::Path};

use serde_json::{Value, json};
use trilby_e2e::recovery::{ACCEPT, time_to_accept};
use trilby_test_postgres::Postgres;
use trilby_test_process::until;

use super::{
    APP_STARTED, SLIM, due,
    machine::{DEADLINE, Host, call_at, run_isolated},
    post,
    three::{NAMES, ThreeHosts, address, post_at},
    until_third_is_ready, wait_for_event,
};

const STORED_JOB: &str = "/v1.0-alpha1/jobs/stored";

/// A failed call may have stored the job, so its retry must overwrite it.
fn later() -> Value {
    json!({"dueTime": "1h", "data": "x", "overwrite": true})
}

/// Waits until `recover` on the first host only lacks the administrator's choice.
fn wait_for_refusal(host: &Host) -> String {
    let refused = || {
        let error = host.manage_jobs("vm1/data", &["recover"]).unwrap_err();
        let refusal = format!("{error:#}");
        Ok(refusal.contains(ACCEPT).then_some(refusal))
    };
    until("the empty hosts respond", DEADLINE, refused).unwrap()
}

fn wait_until_readable(host: &str) {
    let read = || Ok(call_at(host, "GET", 3500, STORED_JOB, &Value::Null).ok());
    until("the stored job is readable", DEADLINE, read).unwrap();
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn a_backup_restores_the_jobs_of_a_single_host() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let server = host.server();
    host.enable_mtls();
    host.manage_server(&["token", "--app-id=travel", "--folder=travel"]);
    let _app = host.app("set -a; . travel/environment", APP_STARTED);
    post(STORED_JOB, &later());
    host.manage_jobs("data", &["backup", "saved"]).unwrap();
    let restore = || host.manage_jobs("data", &["restore", "saved"]);
    let refusal = restore().unwrap_err().to_string();
    assert!(refusal.contains("already has jobs"), "{refusal}");

    server.stop();
    fs::remove_dir_all(host.home().join("data/jobs")).unwrap();
    let _server = host.server();
    let printed = restore().unwrap();
    assert!(printed.contains("\nRestored 1 job "), "{printed}");
    wait_until_readable("localhost");
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn a_single_host_moves_its_jobs_to_postgresql() {
    const PAUSED: &str = "scheduler-paused: true\n";
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let mut postgres =
        Postgres::start(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap();
    fs::write(host.home().join("url"), postgres.url()).unwrap();
    let ca_file = postgres.ca_file();
    let database = format!(
        "postgres-url-file: url\npostgres-ca-file: {}\n",
        ca_file.display()
    );
    let server = host.server();
    host.enable_mtls();
    host.manage_server(&["token", "--app-id=travel", "--folder=travel"]);
    let _app = host.app("set -a; . travel/environment", APP_STARTED);
    post(STORED_JOB, &later());
    server.stop();
    let refusal = "would switch the job store";
    host.start_server(&database).wait_for_output(refusal);

    let server = host.server_with(PAUSED);
    assert!(host.server_status().contains("PAUSED"));
    host.manage_jobs("data", &["backup", "saved"]).unwrap();
    server.stop();
    let server = host.server_with(&format!("{database}{PAUSED}"));
    host.manage_jobs("data", &["restore", "saved"]).unwrap();
    let recovery = host.manage_jobs("data", &["recover"]).unwrap_err();
    assert!(recovery.to_string().contains("PostgreSQL"), "{recovery}");
    server.stop();
    fs::remove_dir_all(host.home().join("data/jobs")).unwrap();

    // All other services start while the database is down.
    postgres.stop().unwrap();
    let _server = host.start_server(&database);
    let waiting = "waiting for the PostgreSQL database (`journalctl -u trilby` shows the cause)\n";
    let is_waiting = || Ok(host.server_status().contains(waiting).then_some(()));
    until("only the database is missing", DEADLINE, is_waiting).unwrap();
    postgres.restart().unwrap();
    wait_until_readable("localhost");
    post("/v1.0-alpha1/jobs/moved", &due());
    wait_for_event(r#""job":"moved""#);
}

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn one_of_three_hosts_is_enough_to_recover() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let mut three = ThreeHosts::start(&host);
    until_third_is_ready();
    post_at(0, STORED_JOB, &later());
    // A backup reads through the first host, so that host has received the job.
    host.manage_jobs("vm1/data", &["backup", "unused"]).unwrap();
    for lost in [1, 2] {
        three.kill(lost);
    }
    for lost in [1, 2] {
        fs::remove_dir_all(host.home().join(NAMES[lost]).join("data/etcd")).unwrap();
        three.boot(lost);
    }
    let refusal = wait_for_refusal(&host);
    let accept = format!("{ACCEPT}{}", time_to_accept(&refusal).unwrap());
    let printed = host.manage_jobs("vm1/data", &["recover", &accept]).unwrap();
    assert!(printed.contains("Replicas: vm1, vm2, vm3"), "{printed}");
    wait_until_readable(&address(2));
    post_at(1, "/v1.0-alpha1/jobs/recovered", &due());
    wait_for_event(r#""job":"recovered""#);
}
