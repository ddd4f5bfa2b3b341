//! Tests the choice of the workloads that start next.

use serde_json::json;
use trilby_crds::sidecar_rollout::Step;

use super::scene::Scene;
use crate::{Source, attempt::Attempt, census::Census, tests::simulation::NEW, wave};

fn chosen(scene: &Scene, attempt: &Attempt) -> Vec<String> {
    let census = Census::take(scene.round(), attempt);
    let wave = wave::next(scene.round(), attempt, &census.due);
    wave.iter().map(|due| due.owner.name.clone()).collect()
}

fn verified(verified: i32) -> Attempt {
    Attempt {
        verified,
        ..Attempt::default()
    }
}

#[test]
fn wave_grows_with_the_verified_workloads_up_to_the_maximum() {
    let scene = Scene::new(&["a", "b", "c", "d", "e"]);
    let sizes = [0, 1, 3, 7].map(|count| chosen(&scene, &verified(count)).len());
    assert_eq!(sizes, [1, 2, 4, 4]);
}

#[test]
fn no_wave_starts_before_the_last_one_is_over() {
    let scene = Scene::new(&["a", "b"]);
    let attempt = verified(7).with_wave(vec![scene.restart("a", Step::Verifying)]);
    assert!(chosen(&scene, &attempt).is_empty());
}

#[test]
fn apps_do_not_share_a_wave_with_shared_instances() {
    let scene = Scene::new(&["a", "z-shared"]);
    assert_eq!(chosen(&scene, &verified(7)), ["z-shared"]);
}

#[test]
fn abort_needs_no_canary() {
    let mut scene = Scene::new(&["a", "b", "c"]);
    scene.update("a", NEW);
    scene.update("b", NEW);
    scene.spec.aborted_image = Some(NEW.into());
    assert_eq!(chosen(&scene, &verified(0)), ["a", "b"]);
}

#[test]
fn workload_that_exceeds_a_budget_leaves_its_place_to_the_next() {
    let mut scene = Scene::new(&["stateful-1", "stateful-2", "z"]);
    let budget = json!({
        "metadata": {"name": "team", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": {"team": "a"}}},
        "status": {"disruptionsAllowed": 1},
    });
    scene.put(Source::Budgets, &budget);
    assert_eq!(chosen(&scene, &verified(1)), ["stateful-1", "z"]);
}
