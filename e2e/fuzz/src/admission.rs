//! Fuzzes how the injector and the operator's validating webhook handle admission reviews.
//!
//! The input is the body of an `AdmissionReview` request.

use std::sync::LazyLock;

use serde_json::Value;
use trilby_injector_core::{Callers, Review, admit};
use trilby_model::{
    DAPRD,
    shared::{Mode, RELAY},
};
use trilby_operator_core::{modes::Modes, validation};
use trilby_sidecar::{
    Actors, Defaults, Injection, InjectionInputs, InjectionPlan, Native, PullPolicy,
    SecurityDefaults, SidecarConfig, TerminationMessagePolicy,
};

static CONFIG: LazyLock<SidecarConfig> = LazyLock::new(|| SidecarConfig {
    image: "daprd".into(),
    rollout_images: None,
    pull_policy: PullPolicy::Always,
    termination_message_policy: TerminationMessagePolicy::File,
    namespace: "dapr-system".into(),
    domain: "cluster.local".into(),
    trust_domain: "cluster.local".into(),
    actors: Some(Actors::Placement("placement:50005".into())),
    reminders: None,
    shared_instances: true,
    proxy_image: "proxy".into(),
    scheduler: true,
    host_ip: true,
    native: Native::WhereNeeded,
    shutdown_delay: 5,
    entrypoint_tolerations: Vec::new(),
    sockets_folder: "/sockets".into(),
    defaults: Defaults::default(),
    security: SecurityDefaults {
        run_as_non_root: true,
        read_only_root: true,
        drop_all_capabilities: true,
        runtime_seccomp: true,
        run_as_user: None,
        run_as_group: None,
    },
});

pub(crate) fn check(input: &[u8]) {
    injection(input);
    // The API server sends no duplicate keys, and a `Value` has none.
    if let Ok(review) = serde_json::from_slice::<Value>(input) {
        check_injection(review.clone());
        check_validation(review);
    }
}

/// Returns the injector's changes to the pod, if it makes any.
fn injection(body: &[u8]) -> Option<Injection> {
    let review = Review::read(body).ok()?;
    let inputs = InjectionInputs {
        trust_anchors: "PEM".into(),
        mtls: true,
        identity_token: true,
    };
    let admission = admit(
        &review.request,
        &Callers::default(),
        &CONFIG,
        &Defaults::default(),
        &[],
    );
    let injection = match admission.plan {
        InjectionPlan::Inject(candidate) => candidate.inject(&CONFIG, &inputs, &[]),
        InjectionPlan::Bind(binding) => binding.bind(&CONFIG),
        InjectionPlan::Amend(injection) => Ok(injection),
        InjectionPlan::Skip(..) | InjectionPlan::Deny(_) => return None,
    };
    injection
        .ok()
        .filter(|injection| !injection.patch.is_empty())
}

/// Checks that the patch applies, keeps every container, adds at most one daprd or relay, and is
/// idempotent.
fn check_injection(mut review: Value) {
    let Some(first) = injection(review.to_string().as_bytes()) else {
        return;
    };
    for warning in &first.warnings {
        assert!(!warning.as_str().contains(char::is_control), "{warning:?}");
    }
    let Some(pod) = review
        .pointer_mut("/request/object")
        .filter(|pod| is_pod(pod))
    else {
        return;
    };
    let before = container_names(pod);
    json_patch::patch(pod, &first.patch).expect("the patch applies to the pod");
    let mut after = container_names(pod);
    let is_added = |name: &Value| (name == DAPRD || name == RELAY) && !before.contains(name);
    if let Some(added) = after.iter().position(is_added) {
        after.remove(added);
    }
    assert_eq!(after, before);
    let second = injection(review.to_string().as_bytes());
    assert_eq!(second.map(|injection| injection.patch), None);
}

/// Returns true if the pod has JSON objects in all fields where the injector expects a struct. The
/// API server always encodes these fields as objects.
fn is_pod(pod: &Value) -> bool {
    pod["metadata"].is_object() && pod["spec"].is_object() && containers(pod).all(Value::is_object)
}

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let lists = ["initContainers", "containers"].map(|list| pod["spec"][list].as_array());
    lists.into_iter().flatten().flatten()
}

fn container_names(pod: &Value) -> Vec<Value> {
    let names = containers(pod).map(|container| container["name"].clone());
    names.collect()
}

/// Checks that every denial has a message. Also checks that the webhook never denies an update that
/// changes nothing.
fn check_validation(mut review: Value) {
    let respond = |review: &Value| {
        let modes = Modes::new(Some(Mode::Sidecar), Defaults::default());
        let sharing = validation::Sharing {
            modes: &modes,
            bound_apps: &|_| ["a".into()].into(),
        };
        let reply = validation::respond(review.clone(), &sharing, |_| Vec::new());
        reply.map(|mut reply| reply["response"].take())
    };
    let Some(response) = respond(&review) else {
        return;
    };
    assert_eq!(response["uid"], review["request"]["uid"]);
    assert_eq!(response["allowed"], response["status"]["message"].is_null());
    review["request"]["oldObject"] = review["request"]["object"].clone();
    assert_eq!(respond(&review).unwrap()["allowed"], true);
}
