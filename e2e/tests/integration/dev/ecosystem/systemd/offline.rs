//! Tests an app host that is offline for much longer than its tokens and certificates last.

use std::process::Command;

use jiff::{SignedDuration, Timestamp};
use trilby_test_process::{Signal, output, signal};

use super::{
    WAIT_FOR_STATUS,
    app::{self, TRAVEL, TRAVEL_PORT},
    install,
    machine::Machine,
};
use crate::dev::{SLIM, machine::run_isolated, network};

const WEEK: SignedDuration = SignedDuration::from_hours(7 * 24);
/// The script of the fault tests, which also works for daprd. Go programs ignore libfaketime.
const STEP_CLOCK: &str = include_str!("../../../../../chaos/src/faults/step_clock.py");

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn an_app_host_renews_its_credentials_after_a_week_offline() {
    if !cfg!(target_arch = "x86_64") {
        println!("skipped, because clock steps require x86-64");
        return;
    }
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    network::create();
    let [server, app_host] = install::hosts(host.home(), 1, &[]);
    app::start_travel(&app_host, "");
    use_control_plane(&app_host, "before");
    let sidecar = app_host.service_pid("daprd");

    app_host.set_link(false);
    step_clock(&[
        server.service_pid("trilby"),
        app_host.service_pid("trilby"),
        sidecar,
    ]);
    let is_token_valid = || app::token_expiry(&app_host, TRAVEL).unwrap() > Timestamp::now() + WEEK;
    // The kernel's clock has not moved, so the test does what the hourly timer would have done.
    app_host.run("systemctl is-active daprd-token@travel.timer");
    app_host.run("systemctl start --no-block daprd-token@travel");
    wait_for_log(&app_host, "daprd-token@travel", "failed to get a token");
    wait_for_log(&app_host, "daprd@travel", "Renewing workload identity");
    assert!(!is_token_valid());

    app_host.set_link(true);
    wait_for_log(&app_host, "daprd@travel", "Successfully renewed workload");
    assert!(is_token_valid());
    use_control_plane(&app_host, "after");
    app_host.run(WAIT_FOR_STATUS);
    assert_eq!(app_host.service_pid("daprd"), sidecar);
}

/// Moves the wall clock of these processes a week ahead.
fn step_clock(pids: &[u32]) {
    let signal_all = |kind| pids.iter().try_for_each(|&pid| signal(pid, kind));
    let mut python = Command::new("python3");
    python.args(["-c", STEP_CLOCK, &WEEK.as_secs().to_string()]);
    // A running thread could execute half of a new instruction.
    signal_all(Signal::STOP).unwrap();
    output(python.args(pids.iter().map(u32::to_string))).unwrap();
    signal_all(Signal::CONT).unwrap();
}

/// Waits for a reminder, which needs both placement and the scheduler.
fn use_control_plane(app_host: &Machine, name: &str) {
    let reminder = format!("/v1.0/actors/counter/one/reminders/{name}");
    app::post(
        app_host,
        &reminder,
        r#"{"dueTime": "1s", "overwrite": true}"#,
    );
    app_host.retry(&format!(
        "curl --silent --max-time 10 localhost:{TRAVEL_PORT}/received | grep '\"reminder\":\"{name}\"'"
    ));
}

fn wait_for_log(machine: &Machine, unit: &str, text: &str) {
    machine.retry(&format!("journalctl --unit={unit} | grep '{text}'"));
}
