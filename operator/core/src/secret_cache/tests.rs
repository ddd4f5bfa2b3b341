use rstest::rstest;

use super::*;

const START: Duration = Duration::ZERO;

fn key(name: &str) -> SecretKey {
    (NamespacedName::new("shop", name), Detail::Values)
}

fn secret(value: &str) -> Secret {
    Secret::new([("key".to_owned(), value.into())].into())
}

/// Returns a Secret whose value and resource version are both `version`.
fn found(version: &str) -> ReadOutcome {
    ReadOutcome::Found(secret(version), version.into())
}

/// Returns a cache that has read version 1 of the Secret `a`.
fn filled() -> SecretCache {
    let mut cache = SecretCache::default();
    cache.request(&key("a"), Priority::Background, None, START);
    assert_eq!(cache.start_read(START), Some(key("a")));
    assert!(cache.finish_read(&key("a"), found("1"), START));
    cache
}

#[rstest]
#[case::same_version(Some("1"), false)]
#[case::new_version(Some("2"), true)]
#[case::deleted(None, true)]
fn reads_again_only_after_a_change(
    #[case] version: Option<&str>,
    #[case] is_read: bool,
    #[values(false, true)] is_relist: bool,
) {
    let mut cache = filled();
    cache.request(&key("a"), Priority::Urgent, None, START);
    cache.observe(&key("unrelated").0, Some("7"), START);
    if is_relist {
        let versions = version.map(|version| (key("a").0, version.into()));
        cache.observe_all(&versions.into_iter().collect(), START);
    } else {
        cache.observe(&key("a").0, version, START);
    }
    assert_eq!(cache.change_timeout(&key("a"), START).is_zero(), !is_read);
    assert_eq!(cache.start_read(START), is_read.then(|| key("a")));
    assert_eq!(cache.start_read(RETENTION), None);
}

#[test]
fn change_during_a_read_causes_another_read() {
    let mut cache = filled();
    cache.observe(&key("a").0, Some("2"), START);
    cache.start_read(START);
    cache.observe(&key("a").0, Some("3"), START);
    cache.finish_read(&key("a"), found("2"), START);
    assert_eq!(cache.start_read(START), Some(key("a")));
    cache.finish_read(&key("a"), found("3"), START);
    assert_eq!(cache.start_read(RETENTION), None);
    assert!(cache.change_timeout(&key("a"), START).is_zero());
}

#[test]
fn urgent_requests_come_first() {
    let mut cache = SecretCache::default();
    for name in ["a", "b", "c"] {
        cache.request(&key(name), Priority::Background, None, START);
    }
    cache.request(&key("c"), Priority::Urgent, None, START);
    let order: Vec<_> = std::iter::from_fn(|| cache.start_read(START)).collect();
    assert_eq!(order, ["c", "a", "b"].map(key));
}

#[rstest]
fn keeps_the_last_state_while_reads_fail(
    #[values(ReadOutcome::Failed, ReadOutcome::Refused)] outcome: ReadOutcome,
) {
    let mut cache = filled();
    cache.observe(&key("a").0, Some("2"), START);
    let mut reads = 0;
    for now in (0..600).map(Duration::from_secs) {
        cache.request(&key("a"), Priority::Urgent, None, now);
        while let Some(key) = cache.start_read(now) {
            cache.finish_read(&key, outcome.clone(), now);
            reads += 1;
        }
    }
    assert_eq!(
        cache.state(&key("a")),
        Some(&SecretState::Found(secret("1")))
    );
    assert!(reads <= 28, "{reads}");

    let later = cache.next_retry().unwrap();
    assert!(cache.change_timeout(&key("a"), later).is_zero());
    cache.start_read(later);
    assert!(cache.finish_read(&key("a"), found("2"), later));
}

#[test]
fn secret_is_forbidden_only_after_repeated_refusals() {
    let mut cache = SecretCache::default();
    cache.request(&key("a"), Priority::Urgent, None, START);
    for (now, expected) in [
        (START, None),
        (FORBIDDEN_TIME, Some(&SecretState::Forbidden)),
    ] {
        cache.start_read(now).unwrap();
        cache.finish_read(&key("a"), ReadOutcome::Refused, now);
        assert_eq!(cache.state(&key("a")), expected);
    }
}

#[test]
fn holds_values_only_while_they_are_requested() {
    let mut cache = filled();
    let keys = (key("a").0, Detail::Keys);
    cache.request(&keys, Priority::Urgent, None, RETENTION);
    cache.start_read(RETENTION);
    cache.finish_read(&keys, found("1"), RETENTION);
    cache.refresh_all();
    cache.evict(RETENTION);
    assert_eq!(cache.state(&key("a")), None);
    assert_eq!(cache.state(&keys), Some(&SecretState::Found(secret(""))));
    assert_eq!(cache.start_read(RETENTION), Some(keys));
    assert_eq!(cache.start_read(RETENTION), None);
}

#[rstest]
fn namespaces_take_turns(#[values(Priority::Urgent, Priority::Background)] priority: Priority) {
    let mut cache = SecretCache::default();
    for number in 0..1000 {
        let flood = (
            NamespacedName::new("evil", &number.to_string()),
            Detail::Values,
        );
        cache.request(&flood, priority, None, START);
    }
    cache.request(&key("a"), priority, None, START);
    cache.start_read(START);
    assert_eq!(cache.start_read(START), Some(key("a")));
    cache.evict(RETENTION);
    assert_eq!(cache.start_read(RETENTION), None);
}

#[test]
fn changed_resource_causes_one_more_read() {
    let mut cache = filled();
    for expected in [Some(key("a")), None] {
        cache.request(
            &key("a"),
            Priority::Urgent,
            Some(Timestamp::UNIX_EPOCH),
            START,
        );
        assert_eq!(
            cache.change_timeout(&key("a"), START).is_zero(),
            expected.is_none()
        );
        assert_eq!(cache.start_read(START), expected);
        cache.finish_read(&key("a"), found("2"), START);
    }
}
