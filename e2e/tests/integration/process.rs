//! Black-box tests of the built binaries: flags, exit codes, health, metrics and signals.

mod api_table;
mod control_plane;
mod protection;
mod rotation;
pub(crate) mod service;

use std::{net::TcpStream, time::Duration};

use rstest::rstest;
use trilby_test_process::{CommandLine, Signal, free_ports};

use service::{Service, program};

#[rstest]
#[ignore = "needs the binaries of the services"]
fn unknown_flag_exits_with_2_and_names_the_flag(
    #[values(
        "operator",
        "injector",
        "sentry",
        "placement",
        "scheduler",
        "shared-instances",
        "rollouts"
    )]
    name: &str,
) {
    let result = program(name).arg("-nonsense").output().unwrap();
    assert_eq!(result.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&result.stderr).contains("nonsense"));
}

#[rstest]
#[ignore = "needs the binaries of the services"]
fn unknown_log_level_exits_with_1_and_names_the_flag(
    #[values(
        "operator",
        "injector",
        "sentry",
        "placement",
        "scheduler",
        "shared-instances",
        "rollouts"
    )]
    name: &str,
) {
    let result = program(name).arg("-log-level=chatty").output().unwrap();
    assert_eq!(result.status.code(), Some(1));
    let printed = [result.stdout, result.stderr].concat();
    assert!(String::from_utf8_lossy(&printed).contains("--log-level"));
}

/// Checks that `docs/reference/flags.md` matches the `--help` output of the programs. Set
/// `UPDATE_EXPECT=1` to regenerate the page.
#[test]
#[ignore = "needs the binaries of the services"]
fn list_of_flags_is_up_to_date() {
    let file =
        std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/flags.md");
    let mut list = "# Command-line flags\n\nThis page is generated from the `--help` output of each program.\n\
                    On Kubernetes, the Helm chart sets the flags from its \
                    [values](values.md).\n"
        .to_owned();
    for name in [
        "trilby",
        "trilby check",
        "trilby console",
        "trilby rollout",
        "trilby scheduler",
        "trilby scheduler backup",
        "trilby scheduler restore",
        "trilby scheduler recover",
        "trilby connect",
        "trilby listen",
        "trilby key",
        "trilby dev",
        "trilby server",
        "trilby server token",
        "trilby server revoke-tokens",
        "trilby server join-token",
        "trilby server join",
        "trilby server status",
        "sentry",
        "operator",
        "injector",
        "placement",
        "scheduler",
        "scheduler backups",
        "shared-instances",
        "rollouts",
        "proxy",
        "proxy relay",
    ] {
        let (program_name, command) = name.split_once(' ').unwrap_or((name, ""));
        let command = command.split_terminator(' ');
        let help = program(program_name).args(command).arg("--help").output();
        let help = help.unwrap().stdout;
        let help = String::from_utf8(help).unwrap();
        let lines: Vec<&str> = help.trim().lines().map(str::trim_end).collect();
        list.extend(["\n## ", name, "\n\n```text\n", &lines.join("\n"), "\n```\n"]);
    }
    expect_test::expect_file![file].assert_eq(&list);
}

fn sentry(folder: &std::path::Path, extra_flags: &[&str]) -> Service {
    let [port, healthz, metrics] = free_ports().unwrap();
    std::fs::write(folder.join("config.yaml"), "").unwrap();
    let flags = CommandLine::sentry(folder, &folder.join("config.yaml"))
        .listen("127.0.0.1", port)
        .with(extra_flags);
    Service::start("sentry", flags, [port, healthz, metrics])
}

fn placement(folder: &std::path::Path, sentry: u16) -> Service {
    let [port, healthz, metrics, peer] = free_ports().unwrap();
    let flags = CommandLine::placement("one", [("one", format!("127.0.0.1:{peer}"))])
        .port(port)
        .mtls(&format!("127.0.0.1:{sentry}"), &folder.join("ca.crt"));
    Service::start("placement", flags, [port, healthz, metrics])
}

#[test]
#[ignore = "needs the binaries of the services"]
fn sentry_becomes_healthy_serves_metrics_and_exits_with_0() {
    let folder = tempfile::tempdir().unwrap();
    let mut sentry = sentry(folder.path(), &[]);
    sentry.healthy();
    let metrics = sentry.metrics();
    assert!(
        metrics.contains("# TYPE dapr_sentry_issuercert_expiry_timestamp gauge"),
        "{metrics}"
    );
    assert!(
        metrics.contains("process_resident_memory_bytes"),
        "{metrics}"
    );
    assert_eq!(sentry.interrupt(), Some(0));
}

#[test]
#[ignore = "needs the binaries of the services"]
fn placement_gets_its_identity_from_sentry() {
    let folder = tempfile::tempdir().unwrap();
    let sentry = sentry(folder.path(), &[]);
    sentry.healthy();
    let mut placement = placement(folder.path(), sentry.port());
    placement.healthy();
    assert!(
        placement
            .metrics()
            .contains("\ndapr_placement_leader_status 1\n")
    );
    assert_eq!(placement.interrupt(), Some(0));
}

/// Checks that a service accepts connections during its shutdown delay. Kubernetes may still route
/// connections to the pod in that time.
#[test]
#[ignore = "needs the binaries of the services"]
fn keeps_serving_during_shutdown_delay() {
    let folder = tempfile::tempdir().unwrap();
    let mut sentry = sentry(folder.path(), &["-shutdown-delay-duration=15s"]);
    sentry.healthy();
    sentry.signal(Signal::TERM);
    sentry.wait_for_health_status(503);
    assert!(TcpStream::connect(("127.0.0.1", sentry.port())).is_ok());
    assert_eq!(
        sentry.interrupt(),
        Some(0),
        "a second signal should end the delay"
    );
}

#[test]
#[ignore = "needs the binaries of the services"]
fn service_without_sentry_stays_unready_and_exits_with_0() {
    let folder = tempfile::tempdir().unwrap();
    let unused_port = 1;
    let mut placement = placement(folder.path(), unused_port);
    placement.wait_for_health_status(503);
    std::thread::sleep(Duration::from_millis(300));
    placement.wait_for_health_status(503);
    assert_eq!(placement.interrupt(), Some(0));
}
