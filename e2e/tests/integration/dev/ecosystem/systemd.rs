//! Tests servers and app hosts that run systemd, and are installed from the Debian packages.

mod app;
mod install;
mod machine;
mod offline;
mod shop;

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use jiff::Timestamp;
use trilby_e2e::shop::APPS;
use trilby_test_process::{summary, until};

use crate::dev::{
    SLIM,
    activations::Visits,
    machine::{DEADLINE, is_isolated, run_isolated},
    network,
};
use app::TRAVEL;
use machine::Machine;
use shop::Shop;

/// Longer than a lease, so that the sidecars leave a placement leader that is cut off.
const SERVER_PARTITION: Duration = Duration::from_secs(35);
const POWER_CUT: Duration = Duration::from_secs(10);
const WAIT_FOR_STATUS: &str = "trilby server status --wait";

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn the_shop_loses_nothing_while_each_host_is_cut_off_and_killed() {
    if !is_isolated() {
        shop::build();
    }
    let Some(host) = run_isolated(&SLIM) else {
        return;
    };
    let started = Instant::now();
    network::create();
    let mut machines: [Machine; 5] = install::hosts(host.home(), 3, &APPS);
    let _shop = Shop::start(host.home(), &machines[3..]);
    assert_is_private(&machines[3]);
    let keys = "cat /var/lib/trilby/certificates/*.key";
    let own_keys = machines[3].run(keys);
    let is_copied = |line: &str| !line.starts_with('-') && own_keys.contains(line);
    assert!(!machines[0].run(keys).lines().any(is_copied));
    let revoke_unknown = "trilby server revoke-host vm9";
    machines[1].try_run(revoke_unknown).unwrap_err();

    wait_for_actors(&machines, &["vm4", "vm5"]);
    let customers = shop::customers();
    customers.start().unwrap();
    customers.start_coupons().unwrap();
    for victim in 0..machines.len() {
        for fault in [cut_off, kill] {
            fault(&mut machines, victim);
            wait_for_recovery(&machines, victim);
            shop::wait_for_new_order();
            let (time, name) = (started.elapsed(), &machines[victim].name);
            let counts = customers.counts().unwrap();
            println!("{time:.0?}: {name} has recovered, after {counts}");
        }
    }
    customers.finish().unwrap();
    customers.order_whole_stock().unwrap();
    customers.finish().unwrap();
    let visits = visits(&machines);
    assert_eq!(visits.double_activation(), None);
    summary::outcome(format!(
        "{}. No receipt is missing, and {} actor calls show no double activation.",
        customers.counts().unwrap(),
        visits.count()
    ));
    revoke(&machines);
}

fn cut_off(machines: &mut [Machine; 5], victim: usize) {
    machines[victim].set_link(false);
    if victim < 3 {
        restart_sidecar(machines);
        sleep(SERVER_PARTITION);
    } else {
        let survivor = if victim == 3 { "vm5" } else { "vm4" };
        wait_for_actors(machines, &[survivor]);
        wait_for_tokens(&machines[victim], false);
    }
    machines[victim].set_link(true);
}

fn kill(machines: &mut [Machine; 5], victim: usize) {
    machines[victim].kill();
    if victim < 3 {
        restart_sidecar(machines);
    }
    sleep(POWER_CUT);
    machines[victim].boot_again();
}

/// A new sidecar needs a token and a certificate from one of the remaining servers.
fn restart_sidecar(machines: &[Machine; 5]) {
    machines[4].run("systemctl restart daprd@travel");
}

fn wait_for_recovery(machines: &[Machine; 5], victim: usize) {
    machines[victim].run(WAIT_FOR_STATUS);
    for app_host in &machines[3..] {
        wait_for_tokens(app_host, true);
        shop::wait_for_apps(app_host);
    }
    wait_for_actors(machines, &["vm4", "vm5"]);
    // A server also checks that each scheduler has the streams of all sidecars.
    machines[0].run(WAIT_FOR_STATUS);
}

/// Waits until the tokens of all apps are valid, or until all have expired.
fn wait_for_tokens(app_host: &Machine, are_valid: bool) {
    for id in APPS.into_iter().chain([TRAVEL]) {
        let matches = || {
            let expiry = app::token_expiry(app_host, id).ok();
            Ok(expiry.filter(|expiry| (*expiry > Timestamp::now()) == are_valid))
        };
        let state = if are_valid { "valid" } else { "expired" };
        let condition = format!("the token of {id} on {} is {state}", app_host.name);
        until(&condition, DEADLINE, matches).unwrap();
    }
}

fn visits(machines: &[Machine; 5]) -> Visits {
    Visits::parse(&[&machines[3], &machines[4]].map(app::read_visits))
}

/// Waits until exactly these hosts run actors. Fails as soon as an actor was active twice.
fn wait_for_actors(machines: &[Machine; 5], hosts: &[&str]) {
    until(&format!("the actors run on {hosts:?}"), DEADLINE, || {
        let visits = visits(machines);
        assert_eq!(visits.double_activation(), None);
        Ok(visits.current_hosts().iter().eq(hosts).then_some(()))
    })
    .unwrap();
}

/// Checks that another local user reads neither the app's state nor its files.
fn assert_is_private(machine: &Machine) {
    let card = r#"[{"key": "card", "value": 4242}]"#;
    app::post(machine, "/v1.0/state/statestore", card);
    let as_other = |command: &str| machine.try_run(&format!("runuser -u nobody -- {command}"));
    let state = as_other(
        "curl --silent --write-out %{http_code} localhost:3500/v1.0/state/statestore/card",
    );
    assert!(state.unwrap().ends_with("401"));
    for file in [
        "/etc/dapr/resources/Component-products.yaml",
        "/etc/dapr/apps/travel/store.yaml",
        "/var/lib/daprd/travel.env",
        "/var/lib/trilby/app-host.json",
        "/run/daprd-travel/token",
    ] {
        machine.run(&format!("test -s {file}"));
        as_other(&format!("cat {file}")).unwrap_err();
    }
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
