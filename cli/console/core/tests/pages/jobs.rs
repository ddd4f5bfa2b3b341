//! Tests of selecting and searching jobs.

use rstest::rstest;
use serde_json::json;
use trilby_console_core::{Found, Lookup, LoopbackAccess, Page, Query, Rights};
use trilby_model::job_list::{JobList, JobSearch, ListedJob};

use crate::{Cluster, Console, column};

/// The target and the name of each stored job, and whether the job is a reminder.
const JOBS: [(&str, &str, bool); 6] = [
    ("shop", "nightly", false),
    ("shop", "weekly", false),
    ("mail", "shop-news", false),
    ("workshop", "cleanup", false),
    ("Cart", "a1||wake", true),
    ("dapr.internal.shop.shop.workflow", "trip||timer", true),
];

fn console() -> Console {
    let mut cluster = Cluster::healthy();
    let pod = json!({"metadata": {"labels": {"app": "dapr-scheduler-server"}},
        "spec": {"containers": []}, "status": {"phase": "Running"}});
    cluster.patch("Pod dapr-system/scheduler-0", &pod);
    let mut console = Console::new(&cluster, Rights::all());
    console.features.loopback = LoopbackAccess::Read;
    console
}

/// Returns the names on the job list at `address`, with a scheduler that searches [`JOBS`].
fn listed(address: &str) -> String {
    let mut console = console();
    let (path, query) = address.split_once('?').unwrap();
    let lookup = Page::parse(path)
        .unwrap()
        .lookup(console.view(), &Query::parse(query));
    let Some(Lookup::Jobs(_, request)) = lookup else {
        unreachable!("{lookup:?}");
    };
    let search = JobSearch::parse(request.split_once('?').unwrap().1);
    let found = JOBS
        .into_iter()
        .filter(|(target, name, _)| format!("{target}||{name}").contains(&search.text));
    let jobs = found.map(|(target, name, is_reminder)| ListedJob {
        name: name.to_owned(),
        target: target.to_owned(),
        is_reminder,
        state: "scheduled".to_owned(),
        due: jiff::Timestamp::UNIX_EPOCH,
        attempts: 0,
    });
    let list = JobList {
        jobs: jobs.collect(),
        omitted: 0,
    };
    console.found = Some(Ok(Found::Jobs(vec![Ok(list)])));
    let (_, page) = console.get_with_pods_down(address).unwrap();
    column(&page["jobs"], "name").join(", ")
}

#[rstest]
#[case("shop", "job", "nightly, weekly")]
#[case("Cart", "actor", "a1 / wake")]
#[case("dapr.internal.shop.shop.workflow", "actor", "trip / timer")]
fn a_row_links_to_exactly_its_jobs(#[case] target: &str, #[case] kind: &str, #[case] names: &str) {
    let metrics = format!(
        r#"trilby_scheduler_jobs{{job_namespace="shop",target="{target}",type="{kind}",state="scheduled"}} 1"#
    );
    let (html, _) = console().get("/jobs", |_| Ok(metrics.clone())).unwrap();
    let (_, rest) = html.split_once("jobs/shop?").unwrap();
    let query = rest.split('"').next().unwrap().replace("&amp;", "&");
    assert_eq!(listed(&format!("/jobs/shop?{query}")), names);
}

#[rstest]
#[case("q=a1+%2F+wake", "a1 / wake")]
#[case("q=ly&appOrActorType=shop", "nightly, weekly")]
#[case("appOrActorType=shop", "nightly, weekly, trip / timer")]
fn search_finds_a_job_as_it_is_displayed(#[case] query: &str, #[case] names: &str) {
    assert_eq!(listed(&format!("/jobs/shop?{query}")), names);
}

#[rstest]
#[case::trilby("trilby_scheduler_namespace_quota_bytes 1024", false)]
#[case::dapr("dapr_scheduler_sidecars_connected 1", true)]
fn empty_list_blames_only_the_scheduler_of_dapr(#[case] metrics: &str, #[case] is_blamed: bool) {
    let (html, _) = console().get("/jobs", |_| Ok(metrics.to_owned())).unwrap();
    assert!(html.contains("No jobs found."), "{html}");
    assert_eq!(html.contains("requires the Trilby scheduler"), is_blamed);
}
