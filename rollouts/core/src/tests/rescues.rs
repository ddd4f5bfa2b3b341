//! Tests the return of workloads that an image has broken after their soak time.

use rstest::rstest;
use trilby_crds::sidecar_rollout::{Phase, Step};

use super::{
    holds::budget,
    simulation::{NEW, OLD, Simulation},
};

fn make_unready(simulation: &mut Simulation, names: &[&str]) {
    for name in names {
        for pod in &mut simulation.apps.get_mut(*name).unwrap().pods {
            pod["status"]["conditions"][0]["status"] = "False".into();
        }
    }
}

/// Returns a cluster in which the new image is the default.
fn completed(names: &[&str]) -> Simulation {
    let mut simulation = Simulation::new(names);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    simulation
}

fn abort(simulation: &mut Simulation) {
    simulation.rollout.spec.aborted_image = Some(NEW.into());
}

fn helm_rollback(simulation: &mut Simulation) {
    simulation.upgrade(OLD);
}

#[rstest]
#[case::deployment("a", 0)]
#[case::stateful_set_with_a_budget("stateful", 2)]
fn broken_workload_returns_during_the_rollout(
    #[case] name: &str,
    #[case] deleted_pods: usize,
    #[values(abort, helm_rollback)] retreat: fn(&mut Simulation),
) {
    let mut simulation = Simulation::new(&[name, "z"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps() != [Step::Verifying]);
    simulation.rollout.spec.paused = true;
    simulation.run_until(Phase::Paused);
    make_unready(&mut simulation, &[name]);
    simulation.others = budget(3, 3);
    simulation.rollout.spec.paused = false;
    retreat(&mut simulation);
    simulation.run_for(10);
    assert_eq!(simulation.tags(), ["old"; 2]);
    assert_eq!(simulation.deleted_pods.len(), deleted_pods);
}

#[test]
fn used_up_budget_admits_only_broken_workloads_and_one_at_a_time() {
    let mut simulation = completed(&["a", "stateful-1", "stateful-2", "stateful-3"]);
    make_unready(&mut simulation, &["stateful-1", "stateful-2"]);
    simulation.others = budget(3, 3);
    helm_rollback(&mut simulation);
    simulation.run_while(|simulation| {
        let steps = simulation.steps();
        let disrupting = steps.iter().filter(|step| **step != Step::Verifying);
        assert!(disrupting.count() <= 1, "{steps:?}");
        simulation.status().phase != Phase::Complete
    });
    assert_eq!(simulation.tags(), ["old", "old", "old", "new"]);
    assert_eq!(simulation.held(), ["DisruptionBudgetExhausted"]);
}

#[rstest]
#[case::one_is_broken(&["b"])]
#[case::all_are_broken(&["a", "b"])]
fn broken_workloads_return_after_the_rollout(#[case] broken: &[&str]) {
    let mut simulation = completed(&["a", "b"]);
    make_unready(&mut simulation, broken);
    helm_rollback(&mut simulation);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["old"; 2]);
    assert_eq!(simulation.images.default_image(), Some(OLD));
}

#[test]
fn broken_workloads_reach_an_untested_image_by_way_of_the_previous_one() {
    let mut simulation = completed(&["a", "b"]);
    make_unready(&mut simulation, &["a", "b"]);
    simulation.upgrade("daprd:fixed");
    simulation.run_for(10);
    assert_eq!(simulation.patches(), [1, 1]);
    let message = simulation.status().message;
    assert!(message.contains("helm rollback"), "{message}");
    for image in [OLD, "daprd:fixed"] {
        simulation.upgrade(image);
        simulation.run_until(Phase::Complete);
    }
    assert_eq!(simulation.tags(), ["fixed"; 2]);
}

#[test]
fn workload_that_is_broken_with_both_images_does_not_halt_the_return() {
    let mut simulation = completed(&["a", "b"]);
    make_unready(&mut simulation, &["a"]);
    helm_rollback(&mut simulation);
    simulation.run_while(|simulation| simulation.steps() != [Step::Updating]);
    make_unready(&mut simulation, &["a"]);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.held(), ["SidecarUpgradeFailed"]);
    assert_eq!(simulation.image_of("b"), OLD);
}
