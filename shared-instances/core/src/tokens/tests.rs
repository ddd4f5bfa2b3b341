use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use proptest::prelude::*;
use rstest::rstest;

use super::*;

const DAY: SignedDuration = SignedDuration::from_hours(24);

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap()
}

fn entropy(seed: u8) -> [[u8; ENTROPY_BYTES]; 3] {
    [seed, seed ^ 0xff, seed ^ 0x80].map(|byte| [byte; ENTROPY_BYTES])
}

fn secret(tokens: &Tokens) -> Secret {
    Secret {
        metadata: ObjectMeta {
            annotations: Some([(TIMES_ANNOTATION.to_owned(), tokens.times())].into()),
            ..ObjectMeta::default()
        },
        data: Some(tokens.data()),
        ..Secret::default()
    }
}

fn value(secret: &Secret, key: &str) -> String {
    text(secret, key).unwrap_or_default()
}

fn step(tokens: &Tokens, seed: u8, now: i64, oldest_pod: Option<i64>) -> Tokens {
    let inputs = RotationInputs {
        now: at(now),
        rotate_after: DAY,
        oldest_pod: oldest_pod.map(at),
    };
    tokens.clone().step(entropy(seed), inputs)
}

#[test]
fn accepts_token_before_and_after_it_is_issued() {
    let first = Tokens::new(entropy(1), at(0));
    let day = DAY.as_secs();
    let delay = PROPAGATION_DELAY.as_secs();
    assert_eq!(step(&first, 2, day - 1, None), first);
    let added = step(&first, 2, day, None);
    assert_eq!(added.issued(), first.issued());
    assert_eq!(added.api.len(), 2);
    assert_eq!(step(&added, 3, day + delay - 1, None), added);
    let issued = step(&added, 3, day + delay, Some(0));
    assert_ne!(issued.issued(), first.issued());
    let switched = day + delay;
    let droppable = switched + 2 * delay;
    assert_eq!(step(&issued, 4, droppable - 1, None), issued);
    assert_eq!(
        step(&issued, 4, droppable, Some(switched + delay - 1)),
        issued
    );
    let dropped = step(&issued, 4, droppable, Some(switched + delay));
    assert_eq!(dropped.api.len(), 1);
    assert_eq!(dropped.issued(), issued.issued());
    assert_eq!(dropped.app, first.app);
}

/// Checks that rotation keeps the app token after a user has replaced that token in the Secret.
/// `docs/guides/without-relay.md` instructs users to replace the token this way.
#[test]
fn keeps_manually_replaced_app_token() {
    let mut edited = secret(&Tokens::new(entropy(1), at(0)));
    let data = edited.data.as_mut().unwrap();
    data.insert(APP_TOKEN.to_owned(), ByteString(b"replaced".to_vec()));
    let read = Tokens::read(&edited, at(1)).unwrap();
    let rotated = step(&read, 2, DAY.as_secs(), None);
    assert_eq!(value(&secret(&rotated), APP_TOKEN), "replaced");
}

#[test]
fn due_returns_time_of_next_step() {
    let first = Tokens::new(entropy(1), at(0));
    assert_eq!(first.due(DAY), at(DAY.as_secs()));
    let added = step(&first, 2, DAY.as_secs(), None);
    assert_eq!(
        added.due(DAY),
        at(DAY.as_secs() + PROPAGATION_DELAY.as_secs())
    );
}

#[test]
fn limits_token_count_while_old_pod_exists() {
    let mut tokens = Tokens::new(entropy(0), at(0));
    for step_number in 0..100_u8 {
        let now = i64::from(step_number) * DAY.as_secs();
        tokens = step(&tokens, step_number, now, Some(0));
    }
    assert_eq!(tokens.api.len(), MAX_TOKENS);
    assert!(tokens.data()[ACCEPTED].0.len() < 1024);
    assert!(
        tokens.due(DAY) > at(100 * DAY.as_secs()),
        "a due time in the past makes the controller reconcile in a tight loop"
    );
}

#[rstest]
#[case::no_times("")]
#[case::invalid_times("soon,-never")]
#[case::too_few_times("2026-01-01T00:00:00Z")]
fn keeps_accepted_tokens_despite_bad_timestamps(#[case] times: &str) {
    let mut secret = secret(&Tokens::new(entropy(1), at(0)));
    let data = secret.data.as_mut().unwrap();
    data.insert(ACCEPTED.to_owned(), ByteString(b"one\n\ntwo\n".to_vec()));
    data.insert(TOKEN.to_owned(), ByteString(b"two".to_vec()));
    secret.metadata.annotations = Some([(TIMES_ANNOTATION.to_owned(), times.to_owned())].into());
    let read = Tokens::read(&secret, at(7)).unwrap();
    assert_eq!(read.issued(), "two");
    let accepted = String::from_utf8(read.data()[ACCEPTED].0.clone()).unwrap();
    assert!(
        accepted.contains("one\n") && accepted.contains("two\n"),
        "{accepted}"
    );
}

#[test]
fn read_returns_none_for_secret_without_token() {
    let mut secret = secret(&Tokens::new(entropy(1), at(0)));
    let data = secret.data.as_mut().unwrap();
    data.retain(|key, _| key != TOKEN && key != ACCEPTED);
    assert_eq!(Tokens::read(&secret, at(0)), None);
}

/// The previous release renamed that key while an instance was starting.
#[test]
fn keeps_all_tokens_if_the_key_for_new_pods_is_missing() {
    let tokens = Tokens::new(entropy(1), at(0));
    let mut secret = secret(&tokens);
    secret.data.as_mut().unwrap().remove(TOKEN);
    assert_eq!(Tokens::read(&secret, at(0)), Some(tokens));
}

#[test]
fn debug_output_omits_tokens() {
    let tokens = Tokens::new(entropy(1), at(0));
    let printed = format!("{tokens:?}");
    assert!(
        !printed.contains(tokens.issued()) && !printed.contains(&tokens.app),
        "{printed}"
    );
}

proptest! {
    #[test]
    fn tokens_round_trip_through_secret(seeds in prop::collection::vec((1..200_i64, any::<bool>()), 0..30)) {
        let mut now = 0;
        let mut tokens = Tokens::new(entropy(0), at(0));
        for (number, (hours, pod)) in seeds.into_iter().enumerate() {
            now += hours * 3600;
            let seed = u8::try_from(number).unwrap();
            tokens = step(&tokens, seed, now, pod.then_some(now - 7200));
            let read = Tokens::read(&secret(&tokens), at(now + 1));
            prop_assert_eq!(read.as_ref(), Some(&tokens));
        }
    }

    /// Checks that the proxies accept every pod's token at every rotation step. Pods, restarted
    /// containers and proxies can each see a stale copy of the Secret. A copy is at most one
    /// propagation delay old.
    #[test]
    fn accepts_token_of_every_pod_at_every_rotation_step(
        events in prop::collection::vec((0..3_u8, 1..40_i64, 0..300_i64, 0..20_usize), 1..200)
    ) {
        let mut history = vec![(0_i64, secret(&Tokens::new(entropy(0), at(0))))];
        let mut pods: Vec<(i64, String)> = Vec::new();
        let mut now = 0_i64;
        let mut seed = 0_u8;
        for (event, hours, staleness, pod_index) in events {
            let long = event == 0 && pod_index % 2 == 0;
            now += if long { hours * 3600 } else { hours };
            seed = seed.wrapping_add(1);
            let copy = |age: i64| {
                let known = history.iter().rev().find(|(time, _)| *time <= now - age);
                known.unwrap_or(&history[0]).1.clone()
            };
            match event {
                0 => {
                    let known = Tokens::read(&history.last().unwrap().1, at(now)).unwrap();
                    let oldest = pods.iter().map(|(created, _)| *created).min();
                    history.push((now, secret(&step(&known, seed, now, oldest))));
                }
                1 => pods.push((now, value(&copy(staleness), TOKEN))),
                _ if pod_index < pods.len() && staleness % 2 == 0 => drop(pods.remove(pod_index)),
                _ if pod_index < pods.len() => pods[pod_index].1 = value(&copy(staleness), TOKEN),
                _ => {}
            }
            for age in [0, staleness, PROPAGATION_DELAY.as_secs() - 1] {
                let known = history.iter().rev().find(|(time, _)| *time <= now - age);
                let accepted = value(&known.unwrap_or(&history[0]).1, ACCEPTED);
                for (created, token) in &pods {
                    let is_accepted = accepted.lines().any(|line| line == token);
                    prop_assert!(is_accepted, "pod created at {created} rejected at {now} by a Secret copy {age} s old");
                }
            }
        }
    }
}
