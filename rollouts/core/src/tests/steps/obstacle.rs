//! Tests the states of the control plane in which no restart may begin.

use serde_json::json;
use trilby_model::rollout::Images;

use super::scene::Scene;
use crate::{Source, obstacle::Obstacle, tests::simulation::OLD};

#[rstest::rstest]
#[case("rollouts", None)]
#[case("sentry", Some(Obstacle::ServiceNotReady { name: "service".into() }))]
fn every_unready_service_but_the_controller_is_an_obstacle(
    #[case] service: &str,
    #[case] expected: Option<Obstacle>,
) {
    let mut scene = Scene::new(&[]);
    let template = json!({"metadata": {"annotations": {"dapr.io/control-plane": service}}});
    let deployment = json!({
        "metadata": {"name": "service", "namespace": "dapr-system", "uid": "1"},
        "spec": {"replicas": 1, "template": template},
    });
    scene.put(Source::Deployments, &deployment);
    assert_eq!(Obstacle::find(scene.round()), expected);
}

#[test]
fn injector_must_know_the_image() {
    let mut scene = Scene::new(&[]);
    scene.put(Source::Images, &json!({"data": Images::only(OLD).0}));
    assert_eq!(
        Obstacle::find(scene.round()),
        Some(Obstacle::ImagesOutdated)
    );
    scene.cluster.reset(Source::Images, []);
    assert_eq!(
        Obstacle::find(scene.round()),
        Some(Obstacle::ImagesOutdated)
    );
    scene.settings.image = None;
    assert_eq!(Obstacle::find(scene.round()), None);
}
