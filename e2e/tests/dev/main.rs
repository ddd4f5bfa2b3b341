//! `trilby dev` with the `dapr` command and daprd as they are, on the ports that these expect.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test may fail loudly")]

mod machine;
mod packages;
#[path = "../programs/mod.rs"]
mod programs;
mod three;

use std::{net::TcpListener, process::id};

use serde_json::{Value, json};
use trilby_cluster::until;

use machine::{DEADLINE, alone, call, call_at};
use three::{Three, address, post_at};

/// Longer than a control plane takes to come back.
const TIMER_SECONDS: u32 = 10;

/// Without containers.
const SLIM: [&str; 1] = ["--slim"];
/// What `dapr run` says when all runs.
const UP: &str = "You're up and running!";

/// Has daprd do something, as soon as it can.
fn post(path: &str, body: &Value) {
    let mut refusal = None;
    let taken = until(path, DEADLINE, || {
        let answer = call("POST", 3500, path, body);
        refusal = answer.as_ref().err().map(ToString::to_string);
        Ok(answer.ok().map(drop))
    });
    taken.unwrap_or_else(|error| panic!("{error}: {refusal:?}"));
}

fn due() -> Value {
    json!({"dueTime": "1s", "data": "x"})
}

/// Waits until the application was told something, and returns all that it was told.
fn told(what: &str) -> String {
    let told = until(what, DEADLINE, || {
        let received = call("GET", 3000, "/received", &Value::Null).ok();
        Ok(received.filter(|received| received.contains(what)))
    });
    told.unwrap()
}

#[test]
fn jobs_reminders_and_workflows_outlive_the_control_plane() {
    let Some(machine) = alone(
        "jobs_reminders_and_workflows_outlive_the_control_plane",
        &SLIM,
    ) else {
        return;
    };
    let dev = machine.dev(&["--components"]);
    let _app = machine.app("", UP);
    post("/v1.0-alpha1/jobs/soon", &due());
    told(r#""job":"soon""#);
    post("/v1.0/actors/counter/one/reminders/soon", &due());
    told(r#""reminder":"soon""#);
    let start = "/v1.0/workflows/dapr/trip/start?instanceID=trip";
    post(start, &json!(TIMER_SECONDS));
    told(r#""timer":"set""#);
    post(
        "/v1.0-alpha1/jobs/later",
        &json!({"dueTime": "1h", "data": "x"}),
    );

    dev.kill();
    let _dev = machine.dev(&[]);
    let jobs = machine.dapr(&["scheduler", "list"]);
    assert!(jobs.contains("app/travel/later"), "{jobs}");
    let all = told(r#""activity":"end""#);
    assert_eq!(all.matches(r#""activity":"begin""#).count(), 1, "{all}");
}

#[test]
fn whoever_is_in_the_way_is_named() {
    let Some(machine) = alone("whoever_is_in_the_way_is_named", &SLIM) else {
        return;
    };
    let dev = machine.dev(&[]);
    let said = dev.says("ready in");
    assert!(said.contains("trilby dev --components"), "{said}");
    assert!(!said.contains("dapr init"), "{said}");
    let (succeeded, said) = machine.another_dev(&["--components"]);
    assert!(succeeded && said.contains("running already"), "{said}");
    let (succeeded, said) = machine.another_dev(&["--mtls"]);
    assert!(!succeeded && said.contains("end it with `kill"), "{said}");
    dev.kill();
    let _taken = TcpListener::bind("127.0.0.1:50005").unwrap();
    let (succeeded, said) = machine.another_dev(&[]);
    let remedy = format!("kill {}`, or choose another with --placement-port", id());
    assert!(!succeeded && said.contains(&remedy), "{said}");
}

#[test]
fn sidecars_have_certificates_where_they_are_asked_for() {
    let Some(machine) = alone("sidecars_have_certificates_where_they_are_asked_for", &SLIM) else {
        return;
    };
    let dev = machine.dev(&["--mtls", "--components"]);
    let said = dev.says("ready in");
    let export = said.lines().find(|line| line.contains("export"));
    machine.enable_mtls();
    let _app = machine.app(export.unwrap(), UP);
    post("/v1.0/actors/counter/one/reminders/soon", &due());
    told(r#""reminder":"soon""#);
}

#[test]
fn a_server_gives_certificates_for_tokens_alone() {
    let Some(machine) = alone("a_server_gives_certificates_for_tokens_alone", &SLIM) else {
        return;
    };
    let _server = machine.server();
    machine.enable_mtls();
    let token = "mkdir -p travel
        bundle/trilby token --config config.yaml --app-id travel --folder travel
        set -a; . travel/environment";
    let without = format!("{token}; unset DAPR_SENTRY_TOKEN_FILE");
    machine
        .app(&without, "validator name must be specified")
        .stop();
    let _app = machine.app(token, UP);
    post("/v1.0-alpha1/jobs/soon", &due());
    told(r#""job":"soon""#);
}

#[test]
fn a_revoked_token_gets_no_certificate_and_a_renewed_one_does() {
    let test = "a_revoked_token_gets_no_certificate_and_a_renewed_one_does";
    let Some(machine) = alone(test, &SLIM) else {
        return;
    };
    let _server = machine.server();
    machine.enable_mtls();
    let renew = [
        "token",
        "--app-id=travel",
        "--folder=travel",
        "--environment-file=env/travel",
    ];
    machine.trilby(&renew);
    machine.trilby(&["revoke-tokens", "--app-id=travel"]);
    // Sentry polls for revocations, so the first sidecars may still get a certificate.
    let start = || machine.app("set -a; . env/travel", "Fetching initial identity");
    let is_rejected = || {
        let app = start();
        let log = app.says_any(&["the token was revoked", UP]);
        app.stop();
        Ok(log.contains("the token was revoked").then_some(()))
    };
    until("the token is rejected", DEADLINE, is_rejected).unwrap();
    machine.trilby(&renew);
    start().says(UP);
}

#[test]
fn the_containers_of_dapr_init_do_the_same() {
    let test = "the_containers_of_dapr_init_do_the_same";
    let Some(machine) = alone(test, &["--container-runtime", "podman"]) else {
        return;
    };
    let _app = machine.app("", UP);
    post("/v1.0-alpha1/jobs/soon", &due());
    told(r#""job":"soon""#);
    post(
        "/v1.0-alpha1/jobs/later",
        &json!({"dueTime": "1h", "data": "x"}),
    );
    let jobs = machine.dapr(&["scheduler", "list"]);
    assert!(jobs.contains("app/travel/later"), "{jobs}");
}

/// Each machine loses its power in turn, with jobs, a reminder and workflows under way that any may have had.
#[test]
fn three_machines_do_without_any_one() {
    let Some(machine) = alone("three_machines_do_without_any_one", &SLIM) else {
        return;
    };
    let mut three = Three::start(&machine);
    for victim in 0..3 {
        let next = (victim + 1) % 3;
        let later = json!({"dueTime": format!("{TIMER_SECONDS}s"), "data": "x"});
        for number in 0..6 {
            let name = format!("{victim}-{number}");
            post_at(victim, &format!("/v1.0-alpha1/jobs/job-{name}"), &later);
            let reminder = format!("/v1.0/actors/counter/{name}/reminders/reminder-{name}");
            post_at(victim, &reminder, &later);
            let start = format!("/v1.0/workflows/dapr/trip/start?instanceID=trip-{name}");
            post_at(victim, &start, &json!(TIMER_SECONDS));
            told(&json!({"workflow": format!("trip-{name}"), "activity": "begin"}).to_string());
        }
        three.kill(victim);
        post_at(next, &format!("/v1.0-alpha1/jobs/without-{victim}"), &due());
        told(&format!(r#""job":"without-{victim}""#));
        for number in 0..6 {
            let name = format!("{victim}-{number}");
            told(&format!(r#""job":"job-{name}""#));
            told(&format!(r#""reminder":"reminder-{name}""#));
            told(&json!({"workflow": format!("trip-{name}"), "activity": "end"}).to_string());
        }
        three.boot(victim);
        post_at(victim, &format!("/v1.0-alpha1/jobs/again-{victim}"), &due());
        told(&format!(r#""job":"again-{victim}""#));
    }
}

/// Linux sends no keepalive while data is not acknowledged; `tcp_retries2` says how long that may last.
#[test]
fn sidecars_leave_a_leader_that_dies_during_a_ping() {
    let Some(machine) = alone("sidecars_leave_a_leader_that_dies_during_a_ping", &SLIM) else {
        return;
    };
    let mut three = Three::start(&machine);
    // So many that each machine has some.
    let call_actors = |index| {
        for actor in 0..20 {
            let path = format!("/v1.0/actors/counter/{actor}/method/increment");
            post_at(index, &path, &Value::Null);
        }
    };
    (0..3).for_each(call_actors);
    call_actors(three.kill_leader_during_ping());
}

/// Of four leaders among three machines, one has led before.
#[test]
fn a_leader_that_is_cut_off_steps_down_and_may_lead_again() {
    let Some(machine) = alone(
        "a_leader_that_is_cut_off_steps_down_and_may_lead_again",
        &SLIM,
    ) else {
        return;
    };
    let three = Three::start(&machine);
    let call_actors = || {
        for index in 0..3 {
            post_at(
                index,
                "/v1.0/actors/counter/one/method/increment",
                &Value::Null,
            );
        }
    };
    call_actors();
    for _ in 0..3 {
        three.partition();
        call_actors();
    }
}

#[test]
fn a_mistake_in_the_peers_of_a_first_start_can_be_corrected() {
    let test = "a_mistake_in_the_peers_of_a_first_start_can_be_corrected";
    let Some(machine) = alone(test, &SLIM) else {
        return;
    };
    let mut three = Three::start_two(&machine, &address(2));
    three.says(0, "a machine that joins has fetched the keys");
    three.edit(2, "10.7.0.2", "10.7.0.9");
    three.boot(2);
    three.says(2, "it is configured with other peers");
    three.kill(2);
    three.edit(2, "10.7.0.9", "10.7.0.2");
    three.boot(2);
    until_third_is_ready();
    post_at(0, "/v1.0-alpha1/jobs/first", &due());
}

#[test]
fn a_machine_without_jobs_joins_at_another_address_than_the_others_began_with() {
    let test = "a_machine_without_jobs_joins_at_another_address_than_the_others_began_with";
    let Some(machine) = alone(test, &SLIM) else {
        return;
    };
    let mut three = Three::start_two(&machine, "10.7.0.9");
    for index in 0..2 {
        three.says(index, "failed to connect to 10.7.0.9:50006");
    }
    (0..3).for_each(|it| three.edit(it, "10.7.0.9", &address(2)));
    three.boot(2);
    three.says(2, "it is configured with other peers");
    for index in 0..2 {
        three.kill(index);
        three.boot(index);
    }
    until_third_is_ready();
    post_at(2, "/v1.0-alpha1/jobs/first", &due());
}

fn until_third_is_ready() {
    let is_ready = || Ok(call_at(&address(2), "GET", 58080, "/healthz", &Value::Null).ok());
    until("the third machine is ready", DEADLINE, is_ready).unwrap();
}
