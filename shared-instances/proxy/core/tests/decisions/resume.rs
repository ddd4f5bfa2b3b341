use std::time::Duration;

use proptest::prelude::*;
use rstest::rstest;
use serde_json::json;
use trilby_proxy_core::resume::{
    Attempts, Ending,
    configuration::{HttpCall, Known, grpc_read, json_items},
    framing::{Splitter, framed},
    ledger::{Ledger, Recipient},
    work::{Completion, Key, Work},
};

use crate::pool::now;

fn activity(digest: u64) -> Work {
    Work {
        key: Key::Activity("order".to_owned(), 0),
        digest: Some(digest),
    }
}

proptest! {
    #[test]
    fn messages_survive_any_split(messages: Vec<Vec<u8>>, size in 1..50_usize) {
        let body: Vec<u8> = messages.iter().flat_map(|message| framed(message)).collect();
        let mut splitter = Splitter::default();
        let mut read = Vec::new();
        for chunk in body.chunks(size) {
            splitter.push(chunk);
            read.extend(std::iter::from_fn(|| splitter.pop()));
        }
        prop_assert_eq!(read, messages);
    }
}

#[rstest]
#[case::omitted_zero(b"\x0a\x01w", 0)]
#[case::zero_before_output(b"\x0a\x01w\x1a\x00", 0)]
#[case::two_bytes(b"\x0a\x01w\x10\x80\x01", 128)]
fn start_of_a_result_never_gives_a_wrong_key(#[case] message: &[u8], #[case] number: i32) {
    let body = framed(message);
    let key = Key::Activity("w".to_owned(), number);
    assert_eq!(Completion::Activity.key(&body), Some(key.clone()));
    for end in 0..body.len() {
        let early = Completion::Activity.key(&body[..end]);
        assert!(early.is_none_or(|early| early == key), "{end}");
    }
}

#[test]
fn first_result_of_a_repeated_activity_goes_to_the_new_replica() {
    let work = activity(1);
    let mut ledger = Ledger::default();
    ledger.begin(1, &work);
    ledger.close(1, now());
    assert!(!ledger.is_ambiguous(2, &work));
    ledger.begin(2, &work);
    assert_eq!(ledger.finish(&work.key), Some(Recipient::Upstream(2)));
    assert_eq!(ledger.finish(&work.key), Some(Recipient::Closed));
    assert_eq!(ledger.finish(&work.key), None);
}

#[test]
fn activity_of_a_later_generation_waits_only_for_another_replica() {
    let mut ledger = Ledger::default();
    ledger.begin(1, &activity(1));
    assert!(!ledger.is_ambiguous(1, &activity(2)));
    assert!(ledger.is_ambiguous(2, &activity(2)));
    ledger.begin(2, &activity(2));
    assert!(ledger.is_idle(1));
}

#[test]
fn unfinished_work_of_a_closed_upstream_is_forgotten() {
    let mut ledger = Ledger::default();
    ledger.begin(1, &activity(1));
    ledger.close(1, now());
    ledger.close(2, now() + Duration::from_hours(2));
    assert_eq!(ledger.finish(&activity(1).key), None);
}

#[test]
fn app_gets_a_lasting_refusal_but_no_interruption() {
    let start = now();
    let later = start + Duration::from_hours(1);
    assert_eq!(
        Attempts::default().ended(Ending::Refused, false, start),
        None
    );

    let mut attempts = Attempts::default();
    assert!(attempts.ended(Ending::Interrupted, false, start).is_some());
    assert!(attempts.ended(Ending::Refused, false, start).is_some());
    assert!(attempts.ended(Ending::Interrupted, false, later).is_some());
    assert!(attempts.ended(Ending::Refused, false, later).is_some());
    let minute = Duration::from_mins(1);
    assert_eq!(attempts.ended(Ending::Refused, false, later + minute), None);
}

#[test]
fn read_does_not_undo_an_update_that_has_overtaken_it() {
    let items = |a, b| json_items(&json!({"a": {"value": a}, "b": {"value": b}}));
    let mut known = Known::default();
    known.finish_read(items("1", "1"));
    known.begin_read();
    known.record(&json_items(&json!({"a": {"value": "3"}})));
    let missed = known.finish_read(items("2", "2"));
    assert_eq!(missed, json_items(&json!({"b": {"value": "2"}})));
}

#[test]
fn read_omits_the_channel_of_a_subscription() {
    let query = "key=a&metadata.pgNotifyChannel=c&metadata.label=l";
    let call = HttpCall::of("GET", "/v1.0/configuration/s/subscribe", Some(query));
    let read = "/v1.0/configuration/s?key=a&metadata.label=l".to_owned();
    assert_eq!(call, Some(HttpCall::Subscribe { store: "s", read }));

    let request = b"\x0a\x01s\x1a\x14\x0a\x0fpgNotifyChannel\x12\x01c";
    let (path, message) = grpc_read("/Dapr/SubscribeConfigurationAlpha1", request);
    assert_eq!(path, "/Dapr/GetConfigurationAlpha1");
    assert_eq!(message, b"\x0a\x01s");
}
