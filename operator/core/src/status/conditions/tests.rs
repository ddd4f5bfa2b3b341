use json_patch::merge;
use proptest::prelude::*;
use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::component_with;
use crate::status::assessment::MAX_MESSAGE_BYTES;

const NOW: &str = "2026-01-01T00:00:00Z";
/// The time at which an app is reported as missing, if it has been missing since [`NOW`].
const LATER: &str = "2026-01-01T00:10:00Z";

/// Builds a valid Component in the namespace `default` with additional fields.
fn component(fields: &Value) -> Resource {
    let mut object = json!({"metadata": {"generation": 3}, "spec": {"type": "state.redis"}});
    merge(&mut object, fields);
    component_with("c", &object)
}

fn apps(ids: &[&str]) -> Apps {
    let app = |id: &&str| NamespacedName::new("default", id);
    let mut apps = Apps::default();
    let pods = ids.iter().map(|id| (app(id), Box::default()));
    apps.reset(pods, Duration::ZERO);
    apps
}

/// Returns the fields of a Component that references key `s` of Secret `s`.
fn secret_reference() -> Value {
    let entry = json!({"name": "a", "secretKeyRef": {"name": "s"}});
    json!({"spec": {"type": "state.redis", "metadata": [entry]}})
}

/// Returns the fields of a Component that references secret `s` in the secret store `vault`.
fn vault() -> Value {
    let mut fields = secret_reference();
    fields["auth"] = json!({"secretStore": "vault"});
    fields
}

fn actor_store() -> Value {
    let mark = json!({"name": "actorStateStore", "value": "true"});
    json!({"spec": {"type": "state.redis", "metadata": [mark]}})
}

fn with_key(key: &str) -> Presence {
    Presence::Found([key.into()].into())
}

struct Known {
    secrets: BTreeMap<Box<str>, Presence>,
    components: Vec<Resource>,
    apps: Option<Apps>,
    readiness: Readiness,
}

impl Known {
    fn all() -> Self {
        Self {
            secrets: BTreeMap::new(),
            components: Vec::new(),
            apps: Some(apps(&["a", "b"])),
            readiness: Readiness::Lenient,
        }
    }

    fn strict(self) -> Self {
        Self {
            readiness: Readiness::Strict,
            ..self
        }
    }

    fn secret(presence: Presence) -> Self {
        Self {
            secrets: [("s".into(), presence)].into(),
            ..Self::all()
        }
    }

    fn component(name: &str, fields: &Value) -> Self {
        Self {
            components: vec![component_with(name, fields)],
            ..Self::all()
        }
    }

    fn plan(&self, resource: &Resource) -> Option<StatusPlan> {
        self.plan_at(resource, NOW)
    }

    fn plan_at(&self, resource: &Resource, now: &str) -> Option<StatusPlan> {
        let components: Vec<&Resource> = self.components.iter().collect();
        let inputs = StatusInputs {
            secrets: &self.secrets,
            components: &components,
            apps: self.apps.as_ref(),
        };
        plan(resource, inputs, self.readiness, now.parse().unwrap())
    }
}

/// Returns the type, status and reason of each condition.
fn reasons(plan: &StatusPlan) -> Vec<(&str, &str, &str)> {
    let all = plan.conditions.iter();
    all.map(|condition| {
        (
            condition.type_.as_str(),
            condition.status.as_str(),
            condition.reason.as_str(),
        )
    })
    .collect()
}

/// Returns the Component with the planned status applied.
fn written(fields: &Value, plan: &StatusPlan) -> Resource {
    let mut fields = fields.clone();
    fields["status"] =
        json!({"observedGeneration": plan.observed_generation, "conditions": plan.conditions});
    component(&fields)
}

#[test]
fn healthy_component_status_is_written_once() {
    let fields = json!({});
    let plan = Known::all().plan(&component(&fields)).unwrap();
    let next = next_check(&plan.conditions, Timestamp::now());
    assert_eq!(next, None);
    let expected = [
        ("Valid", "True", "NoProblem"),
        ("SecretsResolved", "True", "AllFound"),
        ("ScopesMatched", "True", "AllFound"),
        ("Ready", "True", "Accepted"),
    ];
    assert_eq!(
        (reasons(&plan), plan.worsened.len()),
        (expected.to_vec(), 0)
    );
    let mut generations = plan
        .conditions
        .iter()
        .map(|condition| condition.observed_generation);
    assert!(generations.all(|generation| generation == Some(3)));
    assert_eq!(Known::all().plan(&written(&fields, &plan)), None);
}

#[rstest]
#[case(with_key("s"), "True", "AllFound")]
#[case(with_key("other"), "False", "SecretKeyNotFound")]
#[case(Presence::Missing, "False", "SecretNotFound")]
#[case(Presence::Forbidden, "False", "SecretForbidden")]
fn secret_lookup_determines_condition(
    #[case] presence: Presence,
    #[case] status: &str,
    #[case] reason: &str,
) {
    assert_condition(
        &Known::secret(presence),
        &secret_reference(),
        1,
        status,
        reason,
    );
}

#[rstest]
#[case(Known::all(), json!({"scopes": ["a", "b"]}), 2, "True", "AllFound")]
#[case(Known::all(), json!({"scopes": ["a", "x"]}), 2, "Unknown", "WaitingForApp")]
#[case(Known::all(), json!({"spec": {"type": "state.rediss"}}), 0, "Unknown", "SidecarStartMayFail")]
#[case(Known::component("b", &actor_store()), actor_store(), 0, "False", "SidecarStartFails")]
#[case(Known::component("vault", &json!({"spec": {"type": "secretstores.x"}})), vault(), 1, "True", "SecretStoreFound")]
#[case(Known::component("vault", &json!({})), vault(), 1, "False", "SecretStoreNotFound")]
fn reports_missing_dependencies_and_invalid_specs(
    #[case] known: Known,
    #[case] fields: Value,
    #[case] index: usize,
    #[case] status: &str,
    #[case] reason: &str,
) {
    assert_condition(&known, &fields, index, status, reason);
}

/// Asserts the status and reason of one condition. Also asserts that an Event is planned only if
/// the condition reports a problem.
fn assert_condition(known: &Known, fields: &Value, index: usize, status: &str, reason: &str) {
    let plan = known.plan(&component(fields)).unwrap();
    let (_, found_status, found_reason) = reasons(&plan)[index];
    assert_eq!((found_status, found_reason), (status, reason));
    let is_event = status != "True" && reason != "WaitingForApp";
    assert_eq!(plan.worsened.len(), usize::from(is_event));
}

/// Checks the reason of `Ready`, first with lenient and then with strict readiness.
#[rstest]
#[case::ignored_field(Known::all(), json!({"spec": {"initTimeout": "soon"}}), ["Accepted"; 2])]
#[case::pluggable(Known::all(), json!({"spec": {"type": "state.custom"}}), ["Accepted"; 2])]
#[case::no_app(Known::all(), json!({"scopes": ["x"]}), ["Accepted"; 2])]
#[case::no_secret(Known::secret(Presence::Missing), secret_reference(), ["Accepted", "SecretNotFound"])]
#[case::no_store(Known::all(), vault(), ["Accepted", "SecretStoreNotFound"])]
#[case::second_store(Known::component("b", &actor_store()), actor_store(), ["Accepted", "SidecarStartFails"])]
fn only_strict_readiness_depends_on_other_objects(
    #[case] mut known: Known,
    #[case] fields: Value,
    #[case] expected: [&str; 2],
) {
    for (readiness, reason) in [Readiness::Lenient, Readiness::Strict]
        .into_iter()
        .zip(expected)
    {
        known.readiness = readiness;
        let plan = known.plan(&component(&fields)).unwrap();
        let status = if reason == "Accepted" {
            "True"
        } else {
            "False"
        };
        assert_eq!(reasons(&plan)[3], (READY, status, reason));
    }
}

#[test]
fn an_invalid_resource_blocks_a_sync_only_while_readiness_is_strict() {
    let fields = json!({"spec": {"type": "stat.redis"}});
    let strict = Known::all().strict().plan(&component(&fields)).unwrap();
    assert_eq!(reasons(&strict)[3], (READY, "False", "SidecarStartFails"));
    let lenient = Known::all().plan(&written(&fields, &strict)).unwrap();
    assert_eq!(reasons(&lenient), reasons(&strict)[..3]);
}

#[test]
fn observed_generation_exists_only_while_readiness_is_strict() {
    let fields = json!({});
    let strict = Known::all().strict();
    let plan = strict.plan(&component(&fields)).unwrap();
    assert_eq!(plan.observed_generation, Some(3));
    let observed = written(&fields, &plan);
    assert_eq!(strict.plan(&observed), None);
    assert_eq!(
        Known::all().plan(&observed).unwrap().observed_generation,
        None
    );
}

#[test]
fn missing_key_message_names_secret_and_remedy() {
    let mut fields = secret_reference();
    fields["spec"]["metadata"][0]["secretKeyRef"]["key"] = "k".into();
    let plan = Known::secret(with_key("s")).plan(&component(&fields));
    let expected = "Secret \"s\" in namespace default has no key \"k\", so sidecars treat the field as \
         empty; add the key, or correct secretKeyRef";
    assert_eq!(plan.unwrap().conditions[1].message, expected);
}

#[test]
fn missing_app_is_a_problem_only_after_timeout() {
    let fields = json!({"scopes": ["x"]});
    let known = Known::all();
    let awaited = known.plan(&component(&fields)).unwrap();
    assert_eq!(awaited.worsened, []);
    assert!(awaited.conditions[2].message.contains("app ID \"x\""));
    let awaiting = written(&fields, &awaited);
    let next = next_check(&awaited.conditions, NOW.parse().unwrap());
    assert_eq!(next, Some(APP_TIMEOUT));
    assert_eq!(known.plan(&awaiting), None);
    let overdue = known.plan_at(&awaiting, LATER).unwrap();
    let expected = ("ScopesMatched", "False", "AppNotFound");
    assert_eq!(reasons(&overdue)[2], expected);
    assert_eq!(overdue.worsened.len(), 1);
    assert_eq!(known.plan_at(&written(&fields, &overdue), LATER), None);
}

#[rstest]
#[case(Presence::Missing, NOW, 2)]
#[case(Presence::Missing, "2026-01-01T00:00:30Z", 30)]
#[case(Presence::Missing, LATER, 60)]
fn rechecks_missing_secret_with_backoff(
    #[case] presence: Presence,
    #[case] now: &str,
    #[case] seconds: u64,
) {
    let resource = component(&secret_reference());
    let plan = Known::secret(presence).plan(&resource).unwrap();
    let next = next_check(&plan.conditions, now.parse().unwrap());
    assert_eq!(next, Some(Duration::from_secs(seconds)));
}

#[test]
fn unchanged_failing_condition_gets_no_event() {
    let mut fields = secret_reference();
    let known = Known::secret(Presence::Missing);
    let first = known.plan(&component(&fields)).unwrap();
    fields["spec"]["initTimeout"] = json!("soon");
    let second = known.plan(&written(&fields, &first)).unwrap();
    let worsened: Vec<&str> = second
        .worsened
        .iter()
        .map(|assessment| assessment.condition.type_.as_str())
        .collect();
    assert_eq!(worsened, ["Valid"]);
}

#[test]
fn recovered_condition_gets_new_transition_time_and_no_event() {
    let fields = secret_reference();
    let before = "2025-01-01T00:00:00Z";
    let missing = Known::secret(Presence::Missing);
    let first = missing.plan_at(&component(&fields), before).unwrap();
    let found = Known::secret(with_key("s"));
    let second = found.plan(&written(&fields, &first)).unwrap();
    assert_eq!(second.worsened, []);
    let times = second
        .conditions
        .iter()
        .map(|condition| &*condition.last_transition_time);
    assert!(times.eq([before, NOW, before, before]));
}

#[test]
fn keeps_scopes_condition_until_pods_are_listed() {
    let fields = json!({"scopes": ["x"]});
    let first = Known::all().plan(&component(&fields)).unwrap();
    let unknown = Known {
        apps: None,
        ..Known::all()
    };
    assert_eq!(unknown.plan(&written(&fields, &first)), None);
    let plan = unknown.plan(&component(&fields)).unwrap();
    assert_eq!(plan.conditions.len(), 3);
}

#[test]
fn keeps_conditions_of_other_controllers() {
    let other = json!({"type": "Audited", "status": "False", "reason": "r", "message": "m"});
    let fields = json!({"status": {"conditions": [other]}});
    let plan = Known::all().plan(&component(&fields)).unwrap();
    assert_eq!(reasons(&plan)[4], ("Audited", "False", "r"));
    assert_eq!(plan.worsened, []);
}

#[rstest]
#[case(Kind::Configuration, &[VALID, SECRETS, REFERENCES])]
#[case(Kind::Resiliency, &[VALID, REFERENCES, SCOPES])]
#[case(Kind::Subscription, &[VALID, REFERENCES, SCOPES])]
#[case(Kind::WorkflowAccessPolicy, &[VALID, SCOPES])]
#[case(Kind::HttpEndpoint, &[VALID, SECRETS, SCOPES])]
#[case(Kind::McpServer, &[VALID, SECRETS, SCOPES])]
fn each_kind_has_its_condition_types(#[case] kind: Kind, #[case] expected: &[&str]) {
    let object = json!({"metadata": {"name": "c", "namespace": "default"}});
    let plan = Known::all().plan(&Resource::new(kind, object).unwrap());
    let conditions = plan.unwrap().conditions.into_iter();
    assert!(
        conditions
            .map(|condition| condition.type_)
            .eq(expected.iter().copied().chain([READY]))
    );
}

proptest! {
    /// Checks that any problem needs only one status write, and that messages stay within the
    /// length limit.
    #[test]
    fn a_status_is_written_once(
        kind in ".*",
        scopes in prop::collection::vec("[a-z]{1,60}", 0..80),
        missing in any::<bool>(),
    ) {
        let mut fields = secret_reference();
        fields["spec"]["type"] = kind.into();
        fields["scopes"] = json!(scopes);
        let known = Known::secret(if missing { Presence::Missing } else { with_key("other") });
        let plan = known.plan(&component(&fields)).unwrap();
        prop_assert!(plan.conditions.iter().all(|condition| condition.message.len() <= MAX_MESSAGE_BYTES));
        prop_assert_eq!(known.plan(&written(&fields, &plan)), None);
    }
}
