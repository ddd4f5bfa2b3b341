use std::slice::from_ref;

use serde_json::json;

use super::*;
use crate::observed::Counts;

fn wanted(kind: ObjectKind, name: &str) -> DesiredObject {
    DesiredObject {
        key: ObjectKey {
            kind,
            name: name.into(),
        },
        body: json!({"metadata": {"name": name}}),
    }
}

fn seen(owner: Option<&str>, fields: &Value) -> ObservedObject {
    ObservedObject {
        uid: "uid".into(),
        owner: owner.map(Into::into),
        fields: Some(fields.clone()),
        ..ObservedObject::default()
    }
}

fn steps(
    applied: &AppliedObjects,
    wanted: &[DesiredObject],
    seen: &[(&DesiredObject, ObservedObject)],
) -> Vec<Step> {
    let known = seen
        .iter()
        .map(|(wanted, seen)| (wanted.key.clone(), seen.clone()));
    applied.steps("owner", wanted.to_vec(), &known.collect())
}

#[test]
fn what_is_as_it_was_applied_is_left() {
    let (mut applied, service) = (AppliedObjects::default(), wanted(ObjectKind::Service, "a"));
    let ours = seen(Some("owner"), &json!({"f:spec": {}}));
    let all = [service.clone()];
    let new = Step::Apply {
        wanted: service.clone(),
        known: false,
    };
    assert_eq!(steps(&applied, &all, &[]), [new]);
    let again = Step::Apply {
        wanted: service.clone(),
        known: true,
    };
    assert_eq!(steps(&applied, &all, &[(&service, ours.clone())]), [again]);
    applied.insert(service.clone(), ours.clone());
    assert_eq!(steps(&applied, &all, &[(&service, ours.clone())]), []);
}

#[test]
fn what_others_changed_or_replaced_is_applied_again() {
    let (mut applied, service) = (AppliedObjects::default(), wanted(ObjectKind::Service, "a"));
    let ours = seen(Some("owner"), &json!({"f:spec": {"f:type": {}}}));
    applied.insert(service.clone(), ours.clone());
    let taken = seen(Some("owner"), &json!({"f:spec": {}}));
    assert_eq!(
        steps(&applied, from_ref(&service), &[(&service, taken)]).len(),
        1
    );
    let replaced = ObservedObject {
        uid: "other".into(),
        ..ours.clone()
    };
    assert_eq!(
        steps(&applied, from_ref(&service), &[(&service, replaced)]).len(),
        1
    );
    let mut changed = service.clone();
    changed.body["spec"] = json!({});
    assert_eq!(steps(&applied, &[changed], &[(&service, ours)]).len(), 1);
}

#[test]
fn what_is_not_the_instances_is_never_touched() {
    let applied = AppliedObjects::default();
    let (service, other) = (
        wanted(ObjectKind::Service, "a"),
        wanted(ObjectKind::Role, "b"),
    );
    for owner in [None, Some("another")] {
        let foreign = seen(owner, &json!({}));
        let seen = [(&service, foreign.clone()), (&other, foreign)];
        let expected = [Step::Blocked(service.key.clone())];
        assert_eq!(steps(&applied, from_ref(&service), &seen), expected);
    }
}

#[test]
fn what_is_not_wanted_any_more_goes() {
    let applied = AppliedObjects::default();
    let (service, secret) = (
        wanted(ObjectKind::Service, "a"),
        wanted(ObjectKind::Secret, "s"),
    );
    let ours = seen(Some("owner"), &json!({}));
    let seen = [(&service, ours.clone()), (&secret, ours)];
    let expected = [Step::Delete {
        key: service.key.clone(),
        uid: "uid".into(),
    }];
    assert_eq!(steps(&applied, &[], &seen), expected);
}

#[test]
fn the_former_workload_stays_until_the_next_serves() {
    let mut applied = AppliedObjects::default();
    let (former, next) = (
        wanted(ObjectKind::Deployment, "a"),
        wanted(ObjectKind::DaemonSet, "a"),
    );
    let ours = seen(Some("owner"), &json!({}));
    applied.insert(next.clone(), ours.clone());
    let all = [next.clone()];
    let starting = [(&former, ours.clone()), (&next, ours.clone())];
    assert_eq!(steps(&applied, &all, &starting), []);
    let counts = Counts {
        ready: 1,
        desired: 2,
    };
    let serving = [
        (&former, ours.clone()),
        (&next, ObservedObject { counts, ..ours }),
    ];
    let expected = [Step::Delete {
        key: former.key.clone(),
        uid: "uid".into(),
    }];
    assert_eq!(steps(&applied, &all, &serving), expected);
}
