use std::slice::from_ref;

use serde_json::json;

use super::*;
use crate::registry::observed::Counts;

fn desired(kind: ObjectKind, name: &str) -> DesiredObject {
    DesiredObject {
        key: LocalObjectKey::new(kind, name),
        body: json!({"metadata": {"name": name}}),
    }
}

fn observed(owner: Option<&str>, fields: &Value) -> ObservedObject {
    ObservedObject {
        uid: "uid".into(),
        owner: owner.map(Into::into),
        fields: Some(fields.clone()),
        ..ObservedObject::default()
    }
}

fn steps(
    applied: &AppliedObjects,
    desired: &[DesiredObject],
    observed: &[(&DesiredObject, ObservedObject)],
) -> Vec<Step> {
    let known = observed
        .iter()
        .map(|(desired, observed)| (desired.key.clone(), observed.clone()));
    applied.steps("owner", desired.to_vec(), &known.collect())
}

#[test]
fn skips_object_unchanged_since_last_apply() {
    let mut applied = AppliedObjects::default();
    let service = desired(ObjectKind::Service, "a");
    let owned = observed(Some("owner"), &json!({"f:spec": {}}));
    let all = [service.clone()];
    let new = Step::Apply {
        desired: service.clone(),
        is_owned: false,
    };
    assert_eq!(steps(&applied, &all, &[]), [new]);
    let again = Step::Apply {
        desired: service.clone(),
        is_owned: true,
    };
    assert_eq!(steps(&applied, &all, &[(&service, owned.clone())]), [again]);
    applied.insert(service.clone(), owned.clone());
    assert_eq!(steps(&applied, &all, &[(&service, owned.clone())]), []);
}

#[test]
fn reapplies_changed_or_replaced_object() {
    let mut applied = AppliedObjects::default();
    let service = desired(ObjectKind::Service, "a");
    let owned = observed(Some("owner"), &json!({"f:spec": {"f:type": {}}}));
    applied.insert(service.clone(), owned.clone());
    let taken = observed(Some("owner"), &json!({"f:spec": {}}));
    assert_eq!(
        steps(&applied, from_ref(&service), &[(&service, taken)]).len(),
        1
    );
    let replaced = ObservedObject {
        uid: "other".into(),
        ..owned.clone()
    };
    assert_eq!(
        steps(&applied, from_ref(&service), &[(&service, replaced)]).len(),
        1
    );
    let mut changed = service.clone();
    changed.body["spec"] = json!({});
    assert_eq!(steps(&applied, &[changed], &[(&service, owned)]).len(), 1);
}

#[test]
fn never_deletes_or_blindly_applies_objects_of_other_owners() {
    let applied = AppliedObjects::default();
    let service = desired(ObjectKind::Service, "a");
    let other = desired(ObjectKind::Role, "b");
    for owner in [None, Some("another")] {
        let foreign = observed(owner, &json!({}));
        let observed = [(&service, foreign.clone()), (&other, foreign)];
        let expected = [Step::Apply {
            desired: service.clone(),
            is_owned: false,
        }];
        assert_eq!(steps(&applied, from_ref(&service), &observed), expected);
    }
}

#[test]
fn deletes_unneeded_objects_except_secret() {
    let applied = AppliedObjects::default();
    let service = desired(ObjectKind::Service, "a");
    let secret = desired(ObjectKind::Secret, "s");
    let owned = observed(Some("owner"), &json!({}));
    let observed = [(&service, owned.clone()), (&secret, owned)];
    let expected = [Step::Delete {
        key: service.key.clone(),
        uid: "uid".into(),
    }];
    assert_eq!(steps(&applied, &[], &observed), expected);
}

#[test]
fn keeps_old_workload_until_new_one_has_ready_pod() {
    let mut applied = AppliedObjects::default();
    let former = desired(ObjectKind::Deployment, "a");
    let next = desired(ObjectKind::DaemonSet, "a");
    let owned = observed(Some("owner"), &json!({}));
    applied.insert(next.clone(), owned.clone());
    let all = [next.clone()];
    let starting = [(&former, owned.clone()), (&next, owned.clone())];
    assert_eq!(steps(&applied, &all, &starting), []);
    let counts = Counts {
        ready: 1,
        current: 2,
        desired: 2,
        ..Counts::default()
    };
    let serving = [
        (&former, owned.clone()),
        (&next, ObservedObject { counts, ..owned }),
    ];
    let expected = [Step::Delete {
        key: former.key.clone(),
        uid: "uid".into(),
    }];
    assert_eq!(steps(&applied, &all, &serving), expected);
}

#[test]
fn new_service_account_replaces_the_pods() {
    let mut applied = AppliedObjects::default();
    let account = desired(ObjectKind::ServiceAccount, "a");
    let workload = desired(ObjectKind::Deployment, "a");
    let owned = observed(Some("owner"), &json!({}));
    applied.insert(account.clone(), owned.clone());
    applied.insert(applied.with_account(workload.clone()), owned.clone());
    let existing = [(&workload, owned.clone())];
    assert_eq!(steps(&applied, from_ref(&workload), &existing), []);
    let uid = "new".into();
    applied.insert(account, ObservedObject { uid, ..owned });
    let [Step::Apply { desired, .. }] = &steps(&applied, from_ref(&workload), &existing)[..] else {
        panic!("the workload is not updated");
    };
    let annotations = &desired.body["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations[ACCOUNT_UID], "new");
}
