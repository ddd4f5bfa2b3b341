//! Fuzzes the job and counter records that the scheduler reads from storage.
//!
//! The input is a length-delimited `Counter` message, followed by a `Job` message.

use prost::Message;
use trilby_scheduler_core::{
    JobMetadata,
    job::Ticks,
    name,
    record::{self, Counter, Job},
};

use crate::fixtures::NOW;

/// Number of deliveries to simulate for each job.
const DELIVERIES: usize = 6;

pub(crate) fn check(mut input: &[u8]) {
    let Ok(counter) = Counter::decode_length_delimited(&mut input) else {
        return;
    };
    let owner = record::partition_id(input);
    let Ok(job) = Job::decode(input) else {
        return;
    };
    assert_eq!(
        owner,
        Ok(job.partition_id),
        "replicas disagree on the owner"
    );
    assert_eq!(Job::decode(&*job.encode_to_vec()).as_ref(), Ok(&job));
    if let Ok(ticks) = Ticks::new(&job) {
        check_deliveries(&ticks, counter);
    }
    let spec = job.spec.unwrap_or_default();
    if let Some(Ok(metadata)) = spec
        .metadata
        .as_ref()
        .map(|any| Message::decode(&*any.value))
    {
        let payload = spec.payload.clone().unwrap_or_default();
        check_name(&metadata, &String::from_utf8_lossy(&payload.value));
    }
    if let Ok(accepted) = Job::new(spec, NOW, job.partition_id) {
        let ticks = Ticks::new(&accepted).expect("an accepted job can be scheduled");
        check_deliveries(&ticks, Counter::default());
    }
}

/// Checks that a job's due times and its delivery count never decrease. Also checks that the
/// counter yields the same next due time after it is encoded and decoded.
fn check_deliveries(ticks: &Ticks, mut counter: Counter) {
    for delivery in 0..DELIVERIES {
        let Some(due) = ticks.next(&counter) else {
            return;
        };
        let count = counter.count;
        let next = if delivery % 3 == 0 {
            let next = ticks.succeed(&mut counter);
            assert_eq!(counter.count, count.saturating_add(1));
            let stored = Counter::decode(&*counter.encode_to_vec()).unwrap();
            assert_eq!(ticks.next(&stored), next);
            next
        } else {
            ticks.fail(&mut counter, due, true)
        };
        assert!(next.is_none_or(|next| next >= due), "{next:?} after {due}");
        assert!(counter.count >= count);
    }
}

/// Checks that the client's job name can be recovered from the composed (stored) name. Also checks
/// that the composed name belongs only to the job's own namespace.
fn check_name(metadata: &JobMetadata, plain: &str) {
    let Ok(composed) = name::compose(metadata, plain) else {
        return;
    };
    assert_eq!(name::plain(metadata, &composed), Ok(plain));
    for by_prefix in [false, true] {
        assert!(composed.starts_with(&name::selection(metadata, by_prefix).unwrap()));
    }
    if trilby_config::name::is_label(&metadata.namespace) {
        assert_eq!(name::namespace_and_target(&composed).0, metadata.namespace);
    }
}
