//! Tests the choice of the workloads that start next.

use serde_json::json;
use trilby_crds::sidecar_rollout::Step;

use super::scene::Scene;
use crate::{Source, attempt::Attempt, census::Census, slots, tests::simulation::NEW};

fn chosen(scene: &Scene, attempt: Attempt) -> Vec<String> {
    let census = Census::take(scene.round(), &attempt);
    let known = attempt.restarts.len();
    let restarts = slots::fill(scene.round(), attempt, &census).restarts;
    let started = restarts.into_iter().skip(known);
    started.map(|restart| restart.workload.name).collect()
}

fn verified(verified: i32) -> Attempt {
    Attempt {
        verified,
        succeeded: verified,
        ..Attempt::default()
    }
}

#[test]
fn each_success_opens_a_slot_and_a_namespace_gets_half_of_all() {
    let scene = Scene::new(&["a", "b", "c", "d", "e"]);
    let sizes = [0, 1, 3, 7].map(|count| chosen(&scene, verified(count)).len());
    assert_eq!(sizes, [1, 2, 4, 4]);
}

#[test]
fn free_slot_is_filled_while_other_restarts_continue() {
    let scene = Scene::new(&["a", "b", "c"]);
    let mut attempt = verified(1);
    attempt.start(scene.restart("a", Step::Updating));
    assert_eq!(chosen(&scene, attempt), ["b"]);
}

#[test]
fn namespaces_take_turns() {
    let scene = Scene::new(&["a.x", "a.y", "b.x", "b.y", "c.x"]);
    let attempt = Attempt {
        last_namespace: "a".into(),
        ..verified(3)
    };
    assert_eq!(chosen(&scene, attempt), ["b.x", "c.x", "a.x", "b.y"]);
}

#[test]
fn successes_for_other_causes_do_not_replace_the_canary() {
    let scene = Scene::new(&["a", "b"]);
    let attempt = Attempt {
        succeeded: 7,
        ..Attempt::default()
    };
    assert_eq!(chosen(&scene, attempt), ["a"]);
}

#[test]
fn abort_begins_with_one_workload() {
    let mut scene = Scene::new(&["a", "b", "c"]);
    scene.update("b", NEW);
    scene.update("c", NEW);
    scene.spec.aborted_image = Some(NEW.into());
    assert_eq!(chosen(&scene, verified(0)), ["b"]);
}

#[test]
fn small_workloads_go_first_until_the_image_has_proven_itself() {
    let mut scene = Scene::new(&["a", "b", "c"]);
    scene.scale("a", 3);
    scene.scale("c", 4);
    assert_eq!(chosen(&scene, verified(9)), ["b", "a", "c"]);
    assert_eq!(chosen(&scene, verified(10)), ["c", "a", "b"]);
}

/// With eight replicas, the default strategy of a Deployment removes two pods at a time.
#[test]
fn workload_that_needs_more_than_its_budget_restarts_alone() {
    let mut scene = Scene::new(&["a", "b", "z"]);
    scene.scale("a", 8);
    scene.scale("b", 8);
    let budget = json!({
        "metadata": {"name": "team", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": {"team": "a"}}},
        "status": {"expectedPods": 18, "desiredHealthy": 17, "disruptionsAllowed": 1},
    });
    scene.put(Source::Budgets, &budget);
    assert_eq!(chosen(&scene, verified(10)), ["a", "z"]);
}
