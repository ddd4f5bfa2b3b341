use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

use http::HeaderMap;
use rstest::rstest;
use trilby_proxy_core::fairness::{Estimates, Kind, Ledger, Pace, SMALL_BYTES, Step, budget};

const MIB: u64 = 1 << 20;
const PROMPT: Duration = Duration::from_micros(200);
const CONGESTED: Duration = Duration::from_millis(20);

fn pod(number: u8) -> IpAddr {
    [10, 0, 0, number].into()
}

#[expect(clippy::disallowed_methods, reason = "only differences are used")]
fn start() -> Instant {
    Instant::now()
}

#[rstest]
#[case("GET /v1.0/state/s/key", Some(Kind::Read))]
#[case("GET /v1.0/actors/method/1/state/key", Some(Kind::Read))]
#[case("POST /v1.0/state/bulk", Some(Kind::Write))]
#[case("POST /v1.0/state/s/bulk", Some(Kind::BulkRead))]
#[case("POST /v1.0-alpha1/state/s/query", Some(Kind::BulkRead))]
#[case("POST /v1.0/actors/cart/1/state", Some(Kind::Write))]
#[case("POST /v1.0/publish/bulk/p/t", Some(Kind::Publish))]
#[case("GET /v1.0/actors/cart/1/method/add", Some(Kind::Call))]
#[case("POST /v1.0/bindings/b", Some(Kind::Call))]
#[case("POST /v1.0/workflows/dapr/w/start", Some(Kind::Call))]
#[case("GET /v1.0/invoke/shop/method/a", Some(Kind::Duplex))]
#[case("GET /v1.0/healthz/outbound", None)]
#[case("gRPC /dapr.proto.runtime.v1.Dapr/GetState", Some(Kind::Read))]
#[case("gRPC /dapr.proto.runtime.v1.Dapr/GetBulkState", Some(Kind::BulkRead))]
#[case("gRPC /dapr.proto.runtime.v1.Dapr/SaveState", Some(Kind::Write))]
#[case("gRPC /dapr.proto.runtime.v1.Dapr/InvokeActor", Some(Kind::Call))]
#[case("gRPC /dapr.proto.runtime.v1.Dapr/EncryptAlpha1", Some(Kind::Duplex))]
#[case("gRPC /dapr.proto.runtime.v1.Dapr/SubscribeConfiguration", None)]
#[case("gRPC /TaskHubSidecarService/WaitForInstanceStart", Some(Kind::Call))]
#[case("gRPC /TaskHubSidecarService/GetWorkItems", None)]
#[case("gRPC /TaskHubSidecarService/CompleteActivityTask", None)]
#[case("gRPC /shop.Cart/Watch", Some(Kind::Duplex))]
fn classifies_calls(#[case] call: &str, #[case] expected: Option<Kind>) {
    let (method, path) = call.split_once(' ').unwrap();
    let kind = Kind::of(method, path, &HeaderMap::new(), method == "gRPC");
    assert_eq!(kind, expected);
}

#[test]
fn budget_follows_the_memory_limit() {
    let limits = [Some(MIB), Some(256 * MIB), Some(1 << 40), None];
    assert_eq!(limits.map(budget), [2, 8, 64, 64].map(|mib| mib * MIB));
}

/// Takes one byte at a time for as long as `client` may, and returns the total.
fn fill(ledger: &mut Ledger, client: IpAddr, now: Instant) -> u64 {
    let mut taken = 0;
    while ledger.has_room(client, 1, now) {
        taken += ledger.take(client, 1, now);
    }
    taken
}

#[test]
fn each_client_leaves_room_for_another() {
    let now = start();
    let mut ledger = Ledger::new(64);
    let taken = [1, 2, 3].map(|number| fill(&mut ledger, pod(number), now));
    assert_eq!(taken, [32, 16, 8]);
    ledger.release(pod(1), 32, now);
    assert!(!ledger.is_used_by(pod(1)));
    assert_eq!(fill(&mut ledger, pod(2), now), 12);
}

#[test]
fn huge_calls_take_turns_until_they_stall() {
    let now = start();
    let mut ledger = Ledger::new(64);
    for client in [pod(1), pod(2)] {
        assert!(ledger.has_room(client, u64::MAX, now));
        assert_eq!(ledger.take(client, u64::MAX, now), 32);
    }
    assert!(!ledger.has_room(pod(3), 1, now));
    let later = now + Duration::from_secs(2);
    assert!(ledger.has_room(pod(3), 32, later));
    assert!(!ledger.has_room(pod(1), 1, later));
}

#[test]
fn reads_count_as_large_until_they_prove_small() {
    let now = start();
    let mut estimates = Estimates::default();
    assert_eq!(estimates.get(pod(1), Kind::Read, now).cautious, MIB);
    assert_eq!(estimates.get(pod(1), Kind::Call, now).cautious, 0);
    for _ in 0..100 {
        estimates.record(pod(1), Kind::Read, 100, now);
    }
    assert!(estimates.get(pod(1), Kind::Read, now).cautious < SMALL_BYTES);
    let after_a_pause = estimates.get(pod(1), Kind::Read, now + Duration::from_secs(10));
    assert!(after_a_pause.cautious > MIB / 2);
    estimates.record(pod(1), Kind::Read, 4 * MIB, now);
    assert!(estimates.get(pod(1), Kind::Read, now).likely >= MIB);
    assert_eq!(estimates.get(pod(2), Kind::Read, now).likely, 0);
}

/// Lets each pod offer its number of calls in each millisecond, while health checks take `latency`.
/// Returns the calls that each pod has started in the fifth second.
fn simulate<const N: usize>(offers: [u32; N], bytes: u64, latency: Duration) -> [u32; N] {
    let start = start();
    let mut pace = Pace::new(start);
    let mut started = [0; N];
    pace.step(pod(0), 0, start);
    for millisecond in 0..5_000 {
        let now = start + Duration::from_millis(millisecond);
        if millisecond == 4_000 {
            started = [0; N];
        }
        for ((number, offer), started) in (0..).zip(offers).zip(&mut started) {
            for _ in 0..offer {
                let mut step = pace.step(pod(number), bytes, now);
                if step == Step::Check {
                    pace.checked(latency, now);
                    step = pace.step(pod(number), bytes, now);
                }
                *started += u32::from(step == Step::Start);
            }
        }
    }
    started
}

#[test]
fn flood_is_slowed_down_while_daprd_is_congested() {
    let [_, small] = simulate([0, 20], 0, CONGESTED);
    assert!((490..600).contains(&small), "{small}");
    let [_, large] = simulate([0, 20], MIB, CONGESTED);
    assert!((7..12).contains(&large), "{large}");
}

#[test]
fn flood_keeps_its_rate_while_daprd_responds_promptly() {
    assert_eq!(simulate([0, 20], 0, PROMPT), [0, 20_000]);
}

#[test]
fn lone_pod_and_pods_with_similar_loads_keep_their_rates() {
    assert_eq!(simulate([20], MIB, CONGESTED), [20_000]);
    assert_eq!(simulate([10, 20], 0, CONGESTED), [10_000, 20_000]);
}

#[test]
fn pod_without_calls_for_a_minute_no_longer_counts() {
    let now = start();
    let mut pace = Pace::new(now);
    pace.step(pod(1), 0, now);
    let mut is_free = |now| (0..100).all(|_| pace.step(pod(2), MIB, now) == Step::Start);
    assert!(!is_free(now + Duration::from_secs(59)));
    assert!(is_free(now + Duration::from_secs(61)));
}
