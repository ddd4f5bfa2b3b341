//! Tests of when daprd starts, restarts and retires.

use std::time::{Duration, Instant};

use proptest::prelude::*;
use rstest::rstest;
use trilby_proxy_core::{
    endpoint::{Endpoint, State},
    lifecycle::{Action, Input, Lifecycle, Phase, Policy},
};

use crate::pool::{address, now};

const DELAY: Duration = Duration::from_secs(3);
const POLICY: Policy = Policy {
    retirement_delay: DELAY,
    restarts_when_stranded: true,
};
const RETIRE: [Action; 2] = [Action::StopDaprd, Action::TakeOverPort(80)];

fn pods(number: u8, state: Option<State>) -> Vec<Endpoint> {
    let pod = |state| Endpoint {
        state,
        ..Endpoint::bare(address(number))
    };
    state.map(pod).into_iter().collect()
}

fn bound(state: impl Into<Option<State>>) -> Input {
    Input::Endpoints(pods(1, state.into()))
}

fn sidecars(state: impl Into<Option<State>>) -> Input {
    Input::Sidecars(pods(2, state.into()))
}

/// A life cycle and its clock.
struct Replica {
    lifecycle: Lifecycle,
    now: Instant,
}

impl Replica {
    fn new(policy: Policy) -> Self {
        Self {
            lifecycle: Lifecycle::new(policy),
            now: now(),
        }
    }

    fn serving(policy: Policy) -> Self {
        let mut replica = Self::new(policy);
        let actions = replica.apply([Input::Introduced, sidecars(None)]);
        assert_eq!(actions, [Action::OpenAppPort]);
        replica
    }

    /// Returns the actions that control daprd.
    fn apply(&mut self, inputs: impl IntoIterator<Item = Input>) -> Vec<Action> {
        let actions = inputs
            .into_iter()
            .flat_map(|input| self.lifecycle.step(input, self.now));
        actions
            .filter(|action| !matches!(action, Action::SetEndpoints(_)))
            .collect()
    }
}

#[rstest]
#[case::no_pods(vec![Input::Introduced, sidecars(None)], true)]
#[case::unknown_to_other_replicas(vec![sidecars(None), bound(State::Ready), Input::AppListens], false)]
#[case::sidecars_not_listed_yet(vec![Input::Introduced, bound(State::Unready)], false)]
#[case::next_to_sidecars(vec![Input::Introduced, sidecars(State::Ready), bound(State::Unready)], false)]
#[case::pod_listens(vec![Input::Introduced, sidecars(State::Ready), Input::AppListens], true)]
#[case::pod_is_ready(vec![Input::Introduced, sidecars(State::Ready), bound(State::Ready)], true)]
fn app_port_opens_once_daprd_may_take_work(#[case] inputs: Vec<Input>, #[case] opens: bool) {
    let expected = opens.then_some(Action::OpenAppPort);
    assert_eq!(Replica::new(POLICY).apply(inputs), expected.as_slice());
}

#[test]
fn each_stranded_daprd_is_restarted_once_and_keeps_its_port() {
    let mut replica = Replica::serving(POLICY);
    for _ in 0..2 {
        let actions = replica.apply([
            Input::StartupRequest,
            Input::EventExpired,
            Input::DaprdStopping,
            Input::EventExpired,
        ]);
        assert_eq!(actions, [Action::StopDaprd]);
    }
}

#[test]
fn daprd_without_a_startup_request_is_held_by_its_closed_port() {
    let mut replica = Replica::serving(POLICY);
    assert_eq!(replica.apply([Input::EventExpired]), [Action::StopDaprd]);
    assert_eq!(
        replica.apply([Input::DaprdStopping]),
        [Action::CloseAppPort]
    );
    assert!(replica.lifecycle.awaits_app());
    // A pod without a readiness probe is ready before it listens.
    assert_eq!(replica.apply([bound(State::Ready)]), []);
    assert_eq!(replica.apply([Input::AppListens]), [Action::OpenAppPort]);
}

#[test]
fn expired_event_does_not_restart_the_daprd_of_an_app_without_pods() {
    let mut replica = Replica::serving(Policy {
        restarts_when_stranded: false,
        ..POLICY
    });
    assert_eq!(replica.apply([Input::EventExpired]), []);
}

fn retiring() -> Replica {
    let mut replica = Replica::serving(POLICY);
    let inputs = [
        bound(State::Ready),
        sidecars(State::Ready),
        bound(State::Terminating),
    ];
    assert_eq!(replica.apply(inputs), []);
    assert_eq!(replica.lifecycle.deadline(), Some(replica.now + DELAY));
    replica
}

#[test]
fn daprd_retires_after_the_delay_until_a_bound_pod_returns() {
    let mut replica = retiring();
    replica.now += DELAY;
    assert_eq!(replica.apply([Input::Deadline]), RETIRE);
    assert_eq!(
        replica.apply([bound(State::Unready)]),
        [Action::ReleasePort]
    );
    assert_eq!(replica.lifecycle.phase(), Phase::Serving);
}

#[test]
fn daprd_retires_as_soon_as_the_last_pod_has_exited() {
    assert_eq!(retiring().apply([bound(None)]), RETIRE);
}

fn input() -> impl Strategy<Value = Input> {
    let states = [
        None,
        Some(State::Ready),
        Some(State::Unready),
        Some(State::Terminating),
    ];
    let facts = [
        Input::Introduced,
        Input::AppListens,
        Input::StartupRequest,
        Input::EventExpired,
        Input::DaprdStopping,
        Input::Deadline,
    ];
    let all = facts
        .into_iter()
        .chain(states.map(bound))
        .chain(states.map(sidecars));
    prop::sample::select(all.collect::<Vec<_>>())
}

proptest! {
    /// Follows the actions as the proxy would, for any order of inputs.
    #[test]
    fn ports_always_match_the_phase(steps in prop::collection::vec((input(), 0..3_u64), 1..80)) {
        let mut replica = Replica::new(POLICY);
        let mut is_introduced = false;
        let mut is_open = false;
        let mut is_taken_over = false;
        for (input, seconds) in steps {
            replica.now += Duration::from_secs(seconds);
            is_introduced |= input == Input::Introduced;
            for action in replica.apply([input.clone()]) {
                let phase = replica.lifecycle.phase();
                match action {
                    Action::OpenAppPort => {
                        prop_assert!(is_introduced && !is_open);
                        is_open = true;
                    }
                    Action::CloseAppPort => {
                        // A running daprd would fail its jobs.
                        prop_assert!(is_open && input == Input::DaprdStopping);
                        is_open = false;
                    }
                    Action::TakeOverPort(_) | Action::ReleasePort => is_taken_over = !is_taken_over,
                    Action::StopDaprd => {
                        prop_assert!(input == Input::EventExpired || phase == Phase::Retired);
                    }
                    Action::SetEndpoints(_) => {}
                }
            }
            let phase = replica.lifecycle.phase();
            prop_assert_eq!(is_taken_over, phase == Phase::Retired);
            let has_successors = !replica.lifecycle.pods().successors().is_empty();
            match phase {
                Phase::Waiting | Phase::Suspended => {
                    prop_assert!(!is_open && !has_successors);
                    prop_assert_eq!(replica.lifecycle.awaits_app(), is_introduced);
                }
                Phase::Serving | Phase::Stranded => prop_assert!(is_open && !has_successors),
                Phase::Retiring { until } => {
                    prop_assert!(has_successors && replica.now < until && until <= replica.now + DELAY);
                }
                Phase::Retired => prop_assert!(has_successors),
            }
        }
    }
}
