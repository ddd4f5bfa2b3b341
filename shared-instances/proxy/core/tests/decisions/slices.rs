use k8s_openapi::{
    api::{
        core::v1::ObjectReference,
        discovery::v1::{Endpoint as Listed, EndpointConditions, EndpointPort, EndpointSlice},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use rstest::rstest;
use trilby_proxy_core::{
    endpoint::{Destination, State},
    slices::Slices,
};

fn listed(ip: &str, pod: &str) -> Listed {
    Listed {
        addresses: vec![ip.into()],
        node_name: Some("node".into()),
        zone: Some("zone".into()),
        target_ref: Some(ObjectReference {
            name: Some(pod.into()),
            ..ObjectReference::default()
        }),
        ..Listed::default()
    }
}

fn slice(name: &str, endpoints: Vec<Listed>) -> EndpointSlice {
    EndpointSlice {
        metadata: ObjectMeta {
            name: Some(name.into()),
            ..ObjectMeta::default()
        },
        endpoints,
        ports: Some(vec![EndpointPort {
            port: Some(8080),
            ..EndpointPort::default()
        }]),
        ..EndpointSlice::default()
    }
}

fn addresses(slices: &Slices) -> Vec<String> {
    let endpoints = slices.endpoints();
    endpoints
        .iter()
        .map(|endpoint| endpoint.destination.to_string())
        .collect()
}

#[rstest::rstest]
#[case::app(Slices::of_app(None))]
#[case::replicas(Slices::new(None))]
fn keeps_the_pods_while_their_service_is_deleted(#[case] mut slices: Slices) {
    let old = slice("old", vec![listed("10.0.0.1", "one")]);
    slices.apply(&old);
    slices.delete(&old);
    assert_eq!(addresses(&slices), ["10.0.0.1:8080"]);
    slices.apply(&slice("new", vec![listed("10.0.0.2", "two")]));
    assert_eq!(addresses(&slices), ["10.0.0.2:8080"]);
}

#[test]
fn applies_slice_updates() {
    let mut slices = Slices::new(None);
    let first = slice("a", vec![listed("10.0.0.1", "one")]);
    let second = slice("b", vec![listed("10.0.0.2", "two")]);
    slices.reset(&[first.clone(), second.clone()]);
    assert_eq!(addresses(&slices), ["10.0.0.1:8080", "10.0.0.2:8080"]);
    slices.apply(&slice("a", vec![listed("10.0.0.3", "three")]));
    assert_eq!(addresses(&slices), ["10.0.0.2:8080", "10.0.0.3:8080"]);
    slices.delete(&second);
    assert_eq!(addresses(&slices), ["10.0.0.3:8080"]);
    slices.reset(&[]);
    assert!(slices.endpoints().is_empty());
    assert_eq!(&*first.endpoints[0].addresses[0], "10.0.0.1");
}

#[test]
fn configured_port_overrides_slice_port() {
    let mut slices = Slices::new(Some(3000));
    slices.apply(&EndpointSlice {
        ports: None,
        ..slice("a", vec![listed("10.0.0.1", "one")])
    });
    assert_eq!(addresses(&slices), ["10.0.0.1:3000"]);
}

#[test]
fn reads_pod_name_node_and_zone() {
    let mut slices = Slices::new(None);
    slices.apply(&slice("a", vec![listed("10.0.0.1", "one")]));
    let endpoint = slices.endpoints().remove(0);
    assert_eq!(&*endpoint.name, "one");
    assert_eq!(
        (endpoint.node.as_deref(), endpoint.zone.as_deref()),
        (Some("node"), Some("zone"))
    );
}

#[rstest]
#[case::unknown(None, None, State::Ready)]
#[case::ready(Some(true), Some(false), State::Ready)]
#[case::unready(Some(false), None, State::Unready)]
#[case::terminating(Some(false), Some(true), State::Terminating)]
#[case::terminating_but_published_as_ready(Some(true), Some(true), State::Terminating)]
fn reads_conditions(
    #[case] ready: Option<bool>,
    #[case] terminating: Option<bool>,
    #[case] state: State,
) {
    let conditions = EndpointConditions {
        ready,
        terminating,
        serving: None,
    };
    let mut slices = Slices::new(None);
    let listed = Listed {
        conditions: Some(conditions),
        ..listed("10.0.0.1", "one")
    };
    slices.apply(&slice("a", vec![listed]));
    assert_eq!(slices.endpoints()[0].state, state);
}

#[test]
fn dual_stack_pod_is_listed_once() {
    let mut slices = Slices::new(None);
    slices.apply(&slice(
        "six",
        vec![listed("fd00::1", "one"), listed("fd00::2", "two")],
    ));
    slices.apply(&slice("four", vec![listed("10.0.0.1", "one")]));
    assert_eq!(addresses(&slices), ["10.0.0.1:8080", "[fd00::2]:8080"]);
}

#[rstest]
#[case::name("app.example.org")]
#[case::empty("")]
fn skips_invalid_addresses(#[case] text: &str) {
    let mut slices = Slices::new(None);
    slices.apply(&slice(
        "a",
        vec![listed(text, "one"), listed("10.0.0.2", "two")],
    ));
    assert_eq!(addresses(&slices), ["10.0.0.2:8080"]);
}

#[rstest]
#[case::relay(Slices::of_app(Some(80)), "trilby-mtls", Destination::Relay, 8080)]
#[case::released_relay(Slices::of_app(Some(80)), "trilby-relay", Destination::Direct, 8080)]
#[case::no_relay(Slices::of_app(Some(80)), "app", Destination::Direct, 80)]
#[case::replica(Slices::new(Some(3523)), "trilby-mtls", Destination::Direct, 3523)]
fn named_port_leads_to_a_relay_only_in_a_pod_of_the_app(
    #[case] mut slices: Slices,
    #[case] name: &str,
    #[case] destination: fn(std::net::SocketAddr) -> Destination,
    #[case] port: u16,
) {
    let mut slice = slice("a", vec![listed("10.0.0.1", "one")]);
    slice.ports.as_mut().unwrap()[0].name = Some(name.into());
    slices.apply(&slice);
    let expected = destination(([10, 0, 0, 1], port).into());
    assert_eq!(slices.endpoints()[0].destination, expected);
}
