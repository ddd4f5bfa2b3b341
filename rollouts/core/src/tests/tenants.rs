//! Tests which failures affect other namespaces.

use rstest::rstest;
use trilby_crds::sidecar_rollout::{Phase, Step};
use trilby_model::rollout::Images;

use super::simulation::{NEW, OLD, Simulation};

/// Returns `count` names. A number replaces the `#` of `pattern`.
fn numbered(pattern: &str, count: usize) -> Vec<String> {
    let names = (0..count).map(|number| pattern.replace('#', &format!("{number:03}")));
    names.collect()
}

/// Returns the number of workloads whose name contains `part`, and that the controller has patched.
fn touched(simulation: &Simulation, part: &str) -> usize {
    let apps = simulation.apps.iter();
    apps.filter(|(name, app)| name.contains(part) && app.patches > 0)
        .count()
}

#[rstest]
fn image_that_is_broken_everywhere_reaches_two_workloads(
    #[values("daprd:crash", "daprd:hangs", "daprd:mute")] image: &str,
) {
    let mut simulation = Simulation::new(&[numbered("n#.x", 4), numbered("n#.y", 4)].concat());
    simulation.upgrade(image);
    simulation.run_until(Phase::Halted);
    simulation.run_for(10);
    assert_eq!(touched(&simulation, ""), 2);
    assert_eq!(simulation.tags(), ["old"; 8]);
    assert_eq!(simulation.images.default_image(), Some(OLD));
}

#[test]
fn broken_canary_keeps_its_image_until_an_image_works_for_it() {
    let mut simulation = Simulation::new(&["a.broken", "a.other", "b.x"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["old", "new", "new"]);
    assert_eq!(simulation.held(), ["SidecarUpgradeFailed"]);
    assert_eq!(simulation.image_of("a.other"), NEW);
    simulation.apps.get_mut("a.broken").unwrap().pods.clear();
    simulation.run_for(1);
    assert_eq!(simulation.tags(), ["old", "new", "new"]);
    simulation.upgrade("daprd:fixed");
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.tags(), ["fixed"; 3]);
    assert_eq!(simulation.images, Images::only("daprd:fixed"));
}

#[test]
fn namespace_with_many_broken_workloads_is_left_at_its_image() {
    let mut simulation =
        Simulation::new(&[numbered("a.broken#", 20), numbered("n#.x", 6)].concat());
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.status().verified, 6);
    assert!(touched(&simulation, "broken") <= 6);
    assert_eq!(simulation.held(), ["SidecarUpgradeFailed"; 20]);
    assert_eq!(simulation.image_of("a.broken019"), OLD);
    assert_eq!(simulation.image_of("n000.x"), NEW);
    let apps = simulation.lose_status_and_apps();
    assert_eq!(simulation.image_of("a.broken019"), OLD);
    simulation.apps = apps;
    simulation.upgrade("daprd:fixed");
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.images, Images::only("daprd:fixed"));
}

#[test]
fn only_namespace_halts_instead_of_being_left_behind() {
    let mut simulation = Simulation::new(&[numbered("a#", 2), numbered("broken#", 10)].concat());
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Halted);
    assert!(touched(&simulation, "broken") <= 6);
}

#[test]
fn slow_tenant_holds_neither_the_canary_nor_all_slots() {
    let mut simulation = Simulation::new(&[numbered("a.slow#", 9), numbered("b.x#", 9)].concat());
    simulation.upgrade(NEW);
    simulation.run_for(30);
    assert_eq!(simulation.status().verified, 9);
    assert_eq!(simulation.status().restarts.len(), 4);
}

#[test]
fn class_of_broken_workloads_halts_the_rollout() {
    let mut simulation =
        Simulation::new(&[numbered("n#.a", 20), numbered("n#.broken", 20)].concat());
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Halted);
    // The failures that are tolerated, and the restarts that were in progress.
    assert!(touched(&simulation, "broken") <= 3 + 8);
    assert_eq!(simulation.images.default_image(), Some(OLD));
    let message = simulation.status().message;
    assert!(message.contains("namespaces"), "{message}");
}

#[test]
fn retry_of_known_failures_does_not_halt() {
    let mut simulation = Simulation::new(&["a.x", "b.broken", "c.broken"]);
    simulation.upgrade(NEW);
    simulation.run_until(Phase::Complete);
    simulation.rollout.spec.attempt += 1;
    simulation.run_for(10);
    assert_eq!(simulation.status().phase, Phase::Complete);
    assert_eq!(simulation.patches(), [1, 4, 4]);
    assert_eq!(simulation.image_of("c.broken"), OLD);
}

#[test]
fn failures_are_remembered_if_the_new_default_is_published_late() {
    let mut simulation = Simulation::new(&["a.broken", "b.x"]);
    simulation.upgrade(NEW);
    simulation.run_while(|simulation| simulation.steps() != [Step::Verifying]);
    simulation.drops_actions = true;
    simulation.run_for(5);
    simulation.drops_actions = false;
    simulation.run_until(Phase::Complete);
    assert_eq!(simulation.patches(), [2, 1]);
}
