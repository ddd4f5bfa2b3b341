//! Installs three servers and two app hosts from the Debian packages, as docs/guides/self-hosted.md and
//! docs/guides/app-hosts.md describe. Each host runs systemd.

mod machine;

use std::{fs, path::Path, process::Command, thread::sleep, time::Duration};

use serde_json::json;
use trilby_packaging::packages;
use trilby_test_process::{output, program, summary, until};
use trilby_test_tools::Group;

use crate::{
    dev::{
        SLIM,
        machine::{DEADLINE, run_isolated},
        network,
        three::{STORE, start_backends},
        wait_for_event,
    },
    tools::tool,
};
use machine::Machine;

/// Longer than a lease, so that the actors of a host that is cut off stop.
const OUTAGE: Duration = Duration::from_secs(35);

const INSTALL: &str = "dpkg --install /shared/trilby*.deb; trilby server status --wait";
const CONFIGURE_SERVER: &str = "
echo 'peers: {vm1: 10.7.0.1, vm2: 10.7.0.2, vm3: 10.7.0.3}
daprd-version: 1.18.12' >/etc/trilby/config.yaml
systemctl restart trilby";
/// Tokens last for a minute, so that the test spans many lifetimes.
const RUN_APP: &str = "
systemctl restart trilby
trilby server status --wait
install /shared/.dapr/bin/daprd /shared/bundle/testapp /usr/local/bin
install --mode 644 /shared/store.yaml /etc/dapr/resources
echo 'DAPRD_ARGS=--app-port 3000
TOKEN_ARGS=--ttl 1m' | install --mode 600 /dev/stdin /etc/dapr/travel.env
mkdir /etc/systemd/system/daprd-token@.timer.d
echo '[Timer]
OnCalendar=*:*:0/20
AccuracySec=1' >/etc/systemd/system/daprd-token@.timer.d/often.conf
echo '[Unit]
Wants=daprd@travel.service
After=daprd@travel.service
[Service]
EnvironmentFile=/var/lib/daprd/travel.env
ExecStart=/usr/local/bin/testapp --host-workflows=true --dapr-grpc-port=3501 --ledger=http://10.7.0.254:3000
DynamicUser=yes
Restart=always
[Install]
WantedBy=multi-user.target' >/etc/systemd/system/travel.service
systemctl daemon-reload
systemctl enable --now daprd@travel travel";

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn app_hosts_lose_nothing_while_each_host_is_cut_off_and_killed() {
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let home = host.home();
    network::create();
    let _backends = start_backends(home);
    let mut machines = install(home);
    let [vm1, vm2, _, vm4, _] = &machines;
    assert_is_private(vm4);
    let keys = "cat /var/lib/trilby/certificates/*.key";
    let own_keys = vm4.run(keys);
    let is_copied = |line: &str| !line.starts_with('-') && own_keys.contains(line);
    assert!(!vm1.run(keys).lines().any(is_copied));
    vm2.try_run("trilby server revoke-host vm9").unwrap_err();

    let mut names = Vec::new();
    for victim in 0..machines.len() {
        for is_killed in [false, true] {
            let caller = if victim == 3 { 4 } else { 3 };
            let name = format!("{victim}-{is_killed}");
            names.push(start_work(&machines[caller], &format!("before-{name}")));
            if is_killed {
                machines[victim].kill();
            } else {
                machines[victim].set_link(false);
            }
            if victim < 3 {
                // A new sidecar needs a token and a certificate from one of the other servers.
                machines[4].run("systemctl restart daprd@travel");
            }
            sleep(OUTAGE);
            if is_killed {
                machines[victim].boot_again();
            } else {
                machines[victim].set_link(true);
            }
            machines[victim].run("trilby server status --wait");
            for app_host in &machines[3..] {
                names.push(start_work(app_host, &format!("{}-{name}", app_host.name)));
            }
        }
    }
    for name in &names {
        wait_for_event(&format!(r#""job":"job-{name}""#));
        wait_for_event(&format!(r#""reminder":"reminder-{name}""#));
        wait_for_event(&json!({"workflow": format!("trip-{name}"), "activity": "end"}).to_string());
    }
    summary::outcome(format!(
        "{} jobs, reminders and workflows each, and none was lost.",
        names.len()
    ));
    revoke(&machines);
}

fn install(home: &Path) -> [Machine; 5] {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let etcd = tool(Group::Etcd, "scheduler/etcd");
    let version = env!("CARGO_PKG_VERSION");
    let folder = tempfile::tempdir().unwrap();
    let written = packages::write(
        folder.path(),
        &workspace,
        &program("trilby"),
        &etcd,
        version,
    );
    output(Command::new("cp").args(written.unwrap()).arg(home)).unwrap();
    fs::write(home.join("store.yaml"), STORE).unwrap();
    let machines = [1, 2, 3, 4, 5].map(|number| Machine::boot(home, number));
    let [first, others @ ..] = &machines;
    let join = |machine: &Machine, flags: &str| {
        machine.run(INSTALL);
        let token = first.run(&format!("trilby server join-token {flags}"));
        machine.run(&format!(
            "echo {} | trilby server join {}",
            token.trim(),
            first.address
        ));
    };
    first.run(INSTALL);
    others[..2].iter().for_each(|server| join(server, ""));
    for server in &machines[..3] {
        server.run(CONFIGURE_SERVER);
    }
    first.run("trilby server status --wait");
    for app_host in &others[2..] {
        join(
            app_host,
            &format!("--app-host {} --apps travel", app_host.name),
        );
        app_host.run(RUN_APP);
    }
    machines
}

/// Checks that another local user reads neither the app's state nor its files.
fn assert_is_private(machine: &Machine) {
    post(
        machine,
        "/v1.0/state/statestore",
        r#"[{"key": "card", "value": 4242}]"#,
    );
    let as_other = |command: &str| machine.try_run(&format!("runuser -u nobody -- {command}"));
    let state = as_other(
        "curl --silent --write-out %{http_code} localhost:3500/v1.0/state/statestore/card",
    );
    assert!(state.unwrap().ends_with("401"));
    for file in [
        "/etc/dapr/resources/store.yaml",
        "/var/lib/daprd/travel.env",
        "/var/lib/trilby/app-host.json",
        "/run/daprd-travel/token",
    ] {
        machine.run(&format!("test -s {file}"));
        as_other(&format!("cat {file}")).unwrap_err();
    }
}

/// Starts a job, a reminder and a workflow, which all wait for ten seconds. Returns `name`.
fn start_work(machine: &Machine, name: &str) -> String {
    let later = r#"{"dueTime": "10s", "data": "x", "overwrite": true}"#;
    post(machine, &format!("/v1.0-alpha1/jobs/job-{name}"), later);
    let reminder = format!("/v1.0/actors/counter/{name}/reminders/reminder-{name}");
    post(machine, &reminder, later);
    let start = format!("/v1.0/workflows/dapr/trip/start?instanceID=trip-{name}");
    post(machine, &start, "10");
    name.to_owned()
}

/// Calls the sidecar with the app's token, and retries until that succeeds.
fn post(machine: &Machine, path: &str, body: &str) {
    let script = format!(
        ". /var/lib/daprd/travel.env; curl --silent --fail --max-time 20 --json '{body}' \
         --header \"dapr-api-token: $DAPR_API_TOKEN\" 'localhost:3500{path}'"
    );
    until(path, DEADLINE, || Ok(machine.try_run(&script).ok())).unwrap();
}

/// Revokes an app host on one server while another one is cut off.
fn revoke([_, vm2, vm3, vm4, vm5]: &[Machine; 5]) {
    vm3.set_link(false);
    let error = vm2.try_run("trilby server revoke-host vm4").unwrap_err();
    assert!(
        format!("{error:#}").contains("confirm that on vm3;"),
        "{error:#}"
    );
    vm3.set_link(true);
    let renew = "trilby server token --app-id travel --folder /run/daprd-travel";
    let stored = "grep -o '\"host:vm4\":[0-9]*' /var/lib/trilby/certificates/tokens.jwks";
    let has_caught_up = || Ok((vm3.run(stored) == vm2.run(stored)).then_some(()));
    until("vm3 has the revocation", DEADLINE, has_caught_up).unwrap();
    let error = vm4.try_run(renew).unwrap_err();
    assert!(format!("{error:#}").contains("was revoked"), "{error:#}");
    vm5.run(renew);
}
