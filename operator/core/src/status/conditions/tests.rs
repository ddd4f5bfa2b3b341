use json_patch::merge;
use proptest::prelude::*;
use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::fixtures::component_with;

const NOW: &str = "2026-01-01T00:00:00Z";
/// When an app that is missing since [`NOW`] is overdue.
const LATER: &str = "2026-01-01T00:10:00Z";

/// A component of the namespace `default` that is right in itself.
fn component(fields: &Value) -> Resource {
    let mut object = json!({"metadata": {"generation": 3}, "spec": {"type": "state.redis"}});
    merge(&mut object, fields);
    component_with("c", &object)
}

fn apps(ids: &[&str]) -> Apps {
    let app = |id: &&str| App {
        namespace: "default".into(),
        id: (*id).into(),
    };
    let mut apps = Apps::default();
    let pods = ids.iter().map(|id| (app(id), Box::default()));
    apps.reset(pods, Duration::ZERO);
    apps
}

/// Fields of a component that refers to key `s` of Secret `s`.
fn refers() -> Value {
    let entry = json!({"name": "a", "secretKeyRef": {"name": "s"}});
    json!({"spec": {"type": "state.redis", "metadata": [entry]}})
}

/// The same, but in another secret store.
fn vault() -> Value {
    let mut fields = refers();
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
}

impl Known {
    fn all() -> Self {
        Self {
            secrets: BTreeMap::new(),
            components: Vec::new(),
            apps: Some(apps(&["a", "b"])),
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
        plan(resource, inputs, now.parse().unwrap())
    }
}

/// Type, status and reason of each condition.
fn reasons(plan: &StatusPlan) -> Vec<(&str, &str, &str)> {
    let all = plan.conditions.iter();
    all.map(|it| (it.type_.as_str(), it.status.as_str(), it.reason.as_str()))
        .collect()
}

/// The component as it is once the plan was carried out.
fn written(fields: &Value, plan: &StatusPlan) -> Resource {
    let mut fields = fields.clone();
    fields["status"] = json!({"conditions": plan.conditions});
    component(&fields)
}

#[test]
fn a_component_without_fault_is_told_once() {
    let fields = json!({});
    let plan = Known::all().plan(&component(&fields)).unwrap();
    let next = next_check(&component(&fields), &plan.conditions, Timestamp::now());
    assert_eq!(next, None);
    let expected = [
        ("Valid", "True", "NoProblem"),
        ("SecretsResolved", "True", "AllFound"),
        ("ScopesMatched", "True", "AllFound"),
    ];
    assert_eq!((reasons(&plan), plan.worse.len()), (expected.to_vec(), 0));
    let mut generations = plan.conditions.iter().map(|it| it.observed_generation);
    assert!(generations.all(|it| it == Some(3)));
    assert_eq!(Known::all().plan(&written(&fields, &plan)), None);
}

#[rstest]
#[case(with_key("s"), "True", "AllFound")]
#[case(with_key("other"), "False", "SecretKeyNotFound")]
#[case(Presence::Missing, "False", "SecretNotFound")]
#[case(Presence::Forbidden, "False", "SecretForbidden")]
fn a_secret_is_looked_for(#[case] presence: Presence, #[case] status: &str, #[case] reason: &str) {
    assert_condition(&Known::secret(presence), &refers(), 1, status, reason);
}

#[rstest]
#[case(Known::all(), json!({"scopes": ["a", "b"]}), 2, "True", "AllFound")]
#[case(Known::all(), json!({"scopes": ["a", "x"]}), 2, "Unknown", "WaitingForApp")]
#[case(Known::all(), json!({"spec": {"type": "state.rediss"}}), 0, "Unknown", "SidecarStartMayFail")]
#[case(Known::component("b", &actor_store()), actor_store(), 0, "False", "SidecarStartFails")]
#[case(Known::component("vault", &json!({"spec": {"type": "secretstores.x"}})), vault(), 1, "True", "SecretStoreFound")]
#[case(Known::component("vault", &json!({})), vault(), 1, "False", "SecretStoreNotFound")]
fn what_is_missing_or_wrong_is_a_condition(
    #[case] known: Known,
    #[case] fields: Value,
    #[case] index: usize,
    #[case] status: &str,
    #[case] reason: &str,
) {
    assert_condition(&known, &fields, index, status, reason);
}

/// One condition, and an Event if it tells of a fault.
fn assert_condition(known: &Known, fields: &Value, index: usize, status: &str, reason: &str) {
    let plan = known.plan(&component(fields)).unwrap();
    let (_, found_status, found_reason) = reasons(&plan)[index];
    assert_eq!((found_status, found_reason), (status, reason));
    let is_event = status != "True" && reason != AWAITED;
    assert_eq!(plan.worse.len(), usize::from(is_event));
}

#[test]
fn a_missing_key_is_named_with_its_secret_and_the_remedy() {
    let mut fields = refers();
    fields["spec"]["metadata"][0]["secretKeyRef"]["key"] = "k".into();
    let plan = Known::secret(with_key("s")).plan(&component(&fields));
    let expected = "Secret \"s\" of namespace default has no key \"k\"; until it has, sidecars use \
                    the field as if it were empty: add the key, or correct secretKeyRef";
    assert_eq!(plan.unwrap().conditions[1].message, expected);
}

#[test]
fn an_app_that_comes_late_is_no_fault_and_one_that_never_comes_is() {
    let (fields, known) = (json!({"scopes": ["x"]}), Known::all());
    let awaited = known.plan(&component(&fields)).unwrap();
    assert_eq!(awaited.worse, []);
    assert!(awaited.conditions[2].message.contains("app ID \"x\""));
    let awaiting = written(&fields, &awaited);
    let next = next_check(&awaiting, &awaited.conditions, NOW.parse().unwrap());
    assert_eq!(next, Some(APP_TIMEOUT));
    assert_eq!(known.plan(&awaiting), None);
    let overdue = known.plan_at(&awaiting, LATER).unwrap();
    let expected = ("ScopesMatched", "False", "AppNotFound");
    assert_eq!(reasons(&overdue)[2], expected);
    assert_eq!(overdue.worse.len(), 1);
    assert_eq!(known.plan_at(&written(&fields, &overdue), LATER), None);
}

#[rstest]
#[case(Presence::Missing, NOW, 2)]
#[case(Presence::Missing, "2026-01-01T00:00:30Z", 30)]
#[case(Presence::Missing, LATER, 60)]
#[case(with_key("s"), NOW, 120)]
fn what_is_missing_is_looked_for_soon(
    #[case] presence: Presence,
    #[case] now: &str,
    #[case] seconds: u64,
) {
    let resource = component(&refers());
    let plan = Known::secret(presence).plan(&resource).unwrap();
    let next = next_check(&resource, &plan.conditions, now.parse().unwrap());
    assert_eq!(next, Some(Duration::from_secs(seconds)));
}

#[test]
fn what_stays_false_for_the_same_reason_is_no_event() {
    let (mut fields, known) = (refers(), Known::secret(Presence::Missing));
    let first = known.plan(&component(&fields)).unwrap();
    fields["spec"]["initTimeout"] = json!("soon");
    let second = known.plan(&written(&fields, &first)).unwrap();
    let worse: Vec<&str> = second.worse.iter().map(|it| it.type_.as_str()).collect();
    assert_eq!(worse, ["Valid"]);
}

#[test]
fn what_gets_better_is_no_event_and_has_a_new_time() {
    let (fields, before) = (refers(), "2025-01-01T00:00:00Z");
    let missing = Known::secret(Presence::Missing);
    let first = missing.plan_at(&component(&fields), before).unwrap();
    let found = Known::secret(with_key("s"));
    let second = found.plan(&written(&fields, &first)).unwrap();
    assert_eq!(second.worse, []);
    let times = second.conditions.iter().map(|it| &*it.last_transition_time);
    assert!(times.eq([before, NOW, before]));
}

#[test]
fn scopes_stay_as_they_were_told_until_the_pods_are_known() {
    let fields = json!({"scopes": ["x"]});
    let first = Known::all().plan(&component(&fields)).unwrap();
    let unknown = Known {
        apps: None,
        ..Known::all()
    };
    assert_eq!(unknown.plan(&written(&fields, &first)), None);
    let plan = unknown.plan(&component(&fields)).unwrap();
    assert_eq!(plan.conditions.len(), 2);
}

#[test]
fn conditions_of_others_stay() {
    let other = json!({"type": "Audited", "status": "False", "reason": "r", "message": "m"});
    let fields = json!({"status": {"conditions": [other]}});
    let plan = Known::all().plan(&component(&fields)).unwrap();
    assert_eq!(reasons(&plan)[3], ("Audited", "False", "r"));
    assert_eq!(plan.worse, []);
}

#[rstest]
#[case(Kind::Configuration, &[VALID, SECRETS, REFERENCES])]
#[case(Kind::Resiliency, &[VALID, REFERENCES, SCOPES])]
#[case(Kind::Subscription, &[VALID, REFERENCES, SCOPES])]
#[case(Kind::WorkflowAccessPolicy, &[VALID, SCOPES])]
#[case(Kind::HttpEndpoint, &[VALID, SECRETS, SCOPES])]
#[case(Kind::McpServer, &[VALID, SECRETS, SCOPES])]
fn kinds_have_what_can_be_told_of_them(#[case] kind: Kind, #[case] expected: &[&str]) {
    let object = json!({"metadata": {"name": "c", "namespace": "default"}});
    let plan = Known::all().plan(&Resource::new(kind, object).unwrap());
    let conditions = plan.unwrap().conditions.into_iter();
    assert!(conditions.map(|it| it.type_).eq(expected.iter().copied()));
}

proptest! {
    /// Whatever is wrong, a status that was written is enough said, and not too long.
    #[test]
    fn a_status_is_written_once(
        kind in ".*",
        scopes in prop::collection::vec("[a-z]{1,60}", 0..80),
        missing in any::<bool>(),
    ) {
        let mut fields = refers();
        fields["spec"]["type"] = kind.into();
        fields["scopes"] = json!(scopes);
        let known = Known::secret(if missing { Presence::Missing } else { with_key("other") });
        let plan = known.plan(&component(&fields)).unwrap();
        prop_assert!(plan.conditions.iter().all(|it| it.message.len() <= LONGEST_MESSAGE));
        prop_assert_eq!(known.plan(&written(&fields, &plan)), None);
    }
}
