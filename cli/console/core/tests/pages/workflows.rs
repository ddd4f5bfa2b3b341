//! Tests of the workflow pages and of the job list.

use jiff::Timestamp;
use rstest::rstest;
use serde_json::json;
use trilby_check_core::workflow::{Change, Event, History, Instance, Status, StepKind};
use trilby_console_core::workflow::Action;
use trilby_console_core::{Found, LoopbackAccess, Page, Query, Rights};
use trilby_model::job_list::JobList;

use crate::{Cluster, Console};

const PAGE: &str = "/apps/shop/checkout/workflows/trip-1";

/// Returns a console that finds an instance with three activities that run concurrently.
fn with_instance(status: Status, loopback: LoopbackAccess) -> Console {
    let at = |second, change| Event {
        time: Timestamp::from_second(second).unwrap(),
        change,
    };
    let began = |id, name: &str| Change::Began {
        id: Some(id),
        kind: StepKind::Activity,
        name: name.to_owned(),
        input: "<input>".to_owned(),
    };
    let events = vec![
        at(0, began(0, "book")),
        at(0, began(1, "pay")),
        at(0, began(2, "mail")),
        at(2, Change::Ended(1, Err("card declined".to_owned()))),
        at(5, Change::Ended(0, Ok("42".to_owned()))),
    ];
    let instance = Instance {
        id: "trip-1".to_owned(),
        status,
        updated: Timestamp::from_second(10).ok(),
        ..Instance::default()
    };
    let mut console = Console::new(&Cluster::healthy(), Rights::all());
    console.features.loopback = loopback;
    console.found = Some(Ok(Found::Instance(Some((
        Box::new(instance),
        Ok(History {
            events,
            has_parent: false,
        }),
    )))));
    console
}

#[test]
fn timeline_pairs_each_step_with_its_result() {
    let (html, json) = with_instance(Status::Failed, LoopbackAccess::Read)
        .get_with_pods_down(PAGE)
        .unwrap();
    let steps = json["steps"].as_array().unwrap().iter();
    let steps = steps.map(|step| {
        json!([
            step["step"],
            step["status"],
            step["duration"],
            step["result"]
        ])
    });
    let expected = [
        json!(["book", "Completed", 5000.0, "42"]),
        json!(["pay", "Failed", 2000.0, "card declined"]),
        json!(["mail", "Abandoned", 10000.0, ""]),
    ];
    assert_eq!(steps.collect::<Vec<_>>(), expected);
    assert!(
        html.contains("width=\"50.0%\"") && !html.contains("<input>"),
        "{html}"
    );
}

#[rstest]
#[case(
    Status::Running,
    "?action=terminate",
    "Terminate instance trip-1 of shop/checkout"
)]
#[case(Status::Running, "?action=raise", "Raise an event for instance trip-1")]
#[case(Status::Failed, "?action=rerun&step=1", "from the step pay?")]
fn actions_need_write_access_and_a_confirmation(
    #[case] status: Status,
    #[case] query: &str,
    #[case] question: &str,
) {
    for (access, is_offered) in [(LoopbackAccess::Write, true), (LoopbackAccess::Read, false)] {
        let console = with_instance(status, access);
        let (html, _) = console
            .get_with_pods_down(&format!("{PAGE}{query}"))
            .unwrap();
        assert_eq!(
            [
                html.contains(question),
                html.split("<div id=\"live\"")
                    .last()
                    .unwrap()
                    .contains("trip-1?action=")
            ],
            [is_offered, is_offered],
            "{html}"
        );
        let target = Page::parse(PAGE).unwrap().writable_instance(console.view());
        assert_eq!(target.is_some(), is_offered);
    }
}

#[rstest]
fn a_console_with_a_service_account_uses_no_loopback_port(
    #[values(PAGE, "/apps/shop/checkout/workflows", "/jobs/shop")] path: &str,
) {
    let mut console = Console::new(&Cluster::healthy(), Rights::all());
    let lookup = |console: &Console| {
        Page::parse(path)
            .unwrap()
            .lookup(console.view(), &Query::default())
    };
    assert_eq!(lookup(&console), None);
    assert!(
        console
            .get_with_pods_down(path)
            .unwrap()
            .0
            .contains("on your workstation")
    );
    console.features.loopback = LoopbackAccess::Read;
    assert!(lookup(&console).is_some());
}

#[rstest]
#[case("action=raise&data=1", "no name")]
#[case("action=raise&name=a&data={", "not valid JSON")]
#[case("action=rerun&step=-1", "not a number")]
#[case("action=purge", "unknown")]
fn invalid_actions_are_explained(#[case] form: &str, #[case] cause: &str) {
    assert!(
        Action::parse(&Query::parse(form))
            .unwrap_err()
            .contains(cause)
    );
}

#[test]
fn job_list_says_what_it_omits() {
    let mut console = Console::new(&Cluster::healthy(), Rights::all());
    let list = JobList {
        jobs: Vec::new(),
        omitted: 7,
    };
    console.found = Some(Ok(Found::Jobs(vec![Ok(list), Err("refused".to_owned())])));
    let (html, _) = console.get_with_pods_down("/jobs/shop").unwrap();
    assert!(html.contains("a scheduler: refused") && html.contains("7 jobs that are due later"));
}
