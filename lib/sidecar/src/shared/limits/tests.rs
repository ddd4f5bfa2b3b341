use rstest::rstest;

use super::*;

fn component(type_: &str, settings: &Value) -> Value {
    let settings = settings.as_object().unwrap().iter();
    let items = settings.map(|(name, value)| json!({"name": name, "value": value}));
    json!({"metadata": {"name": "bus"}, "spec": {"type": type_, "metadata": items.collect::<Vec<_>>()}})
}

#[rstest]
#[case::default("pubsub.redis", json!({}), json!({"concurrency": "160", "poolSize": "1600"}))]
#[case::number("pubsub.redis", json!({"Concurrency": 2, "poolSize": 5}), json!({"concurrency": "32", "poolSize": "80"}))]
#[case::capped("pubsub.rabbitmq", json!({"prefetchCount": "50"}), json!({"prefetchCount": "255"}))]
#[case::pool("state.postgresql", json!({"maxConns": "5"}), json!({"maxConns": "40"}))]
#[case::rate("middleware.http.ratelimit", json!({}), json!({"maxRequestsPerSecond": "800"}))]
fn multiplies_limits(#[case] type_: &str, #[case] settings: Value, #[case] expected: Value) {
    let mut scaled = component(type_, &settings);
    scale_component(&mut scaled, ReplicaSize::covering(15));
    assert_eq!(scaled, component(type_, &expected));
}

#[rstest]
#[case::unlimited("pubsub.rabbitmq", json!({"prefetchCount": "0"}))]
#[case::serial("pubsub.rabbitmq", json!({"prefetchCount": "5", "concurrencyMode": "single"}))]
#[case::would_expire("pubsub.snssqs", json!({"concurrencyLimit": "5"}))]
#[case::default_pool("state.postgresql", json!({}))]
#[case::invalid("pubsub.redis", json!({"concurrency": "many", "poolSize": "some"}))]
#[case::partitions("pubsub.kafka", json!({}))]
fn keeps_other_settings(#[case] type_: &str, #[case] settings: Value) {
    let mut scaled = component(type_, &settings);
    scale_component(&mut scaled, ReplicaSize::covering(16));
    assert_eq!(scaled, component(type_, &settings));
}

#[test]
fn keeps_a_limit_from_a_secret() {
    let mut original = component("pubsub.redis", &json!({"concurrency": "1234"}));
    original["spec"]["metadata"][0]["secretKeyRef"] = json!({"name": "limits"});
    let mut scaled = original.clone();
    scale_component(&mut scaled, ReplicaSize::covering(16));
    assert_eq!(
        scaled["spec"]["metadata"][0],
        original["spec"]["metadata"][0]
    );
    assert_eq!(value(&scaled, "concurrency").unwrap(), "unknown");
}

#[rstest]
#[case::scaled("pubsub.redis", json!({}), "")]
#[case::scaled_pool("state.postgresql", json!({"maxConns": 5}), "")]
#[case::default_pool("state.postgresql", json!({}), "one pod needs, such as 4")]
#[case::capped("pubsub.rabbitmq", json!({"prefetchCount": 50}), "1500 of 30 sidecars; set spec.replicas to 6")]
#[case::serial("pubsub.jetstream", json!({}), "another concurrencyMode, or set spec.replicas to 30")]
#[case::parallel("pubsub.jetstream", json!({"concurrencyMode": "parallel"}), "")]
#[case::short_name("pubsub.jetstream", json!({"concurrency": "parallel"}), "")]
#[case::mode_wins("pubsub.jetstream", json!({"concurrency": "parallel", "concurrencyMode": "single"}), "to 30")]
#[case::single("pubsub.rabbitmq", json!({"concurrencyMode": "single"}), "to 30")]
#[case::ignored_name("pubsub.rabbitmq", json!({"concurrency": "single", "prefetchCount": 1}), "")]
#[case::serial_binding("bindings.rabbitmq", json!({}), "2 instead of the 30 of 30 sidecars; set spec.replicas to 30")]
#[case::output_binding("bindings.rabbitmq", json!({"direction": "output"}), "")]
#[case::rate("middleware.http.ratelimit", json!({}), "set it to 188")]
fn names_the_value_that_restores_the_capacity(
    #[case] type_: &str,
    #[case] settings: Value,
    #[case] ending: &str,
) {
    let layout = Layout {
        pods: 30,
        replicas: 2,
        size: ReplicaSize::covering(15),
    };
    let limits = ComponentLimits::read(&component(type_, &settings)).unwrap();
    let limits = limits.for_app("shop", true).unwrap();
    let text: String = limits.shortfalls(layout).collect();
    assert!(text.ends_with(ending), "{text}");
    assert_eq!(text.is_empty(), ending.is_empty(), "{text}");
}

#[rstest]
#[case("state.in-memory", json!({}), true)]
#[case("pubsub.mqtt3", json!({}), true)]
#[case("pubsub.mqtt3", json!({"subscriptionScopes": "shop="}), false)]
#[case("pubsub.jetstream", json!({}), true)]
#[case("pubsub.jetstream", json!({"queueGroupName": "shop"}), false)]
#[case("pubsub.redis", json!({}), false)]
fn finds_components_that_need_one_replica(
    #[case] type_: &str,
    #[case] settings: Value,
    #[case] expected: bool,
) {
    let limits = ComponentLimits::read(&component(type_, &settings)).unwrap();
    let cause = limits.for_app("shop", true).unwrap().needs_one_replica();
    assert_eq!(cause.is_some(), expected);
}

#[rstest]
#[case(0, "api:443", 1)]
#[case(2, "api:0443", 2)]
#[case(9, "api:0000443", 16)]
#[case(1000, "api:000000443", 64)]
fn address_carries_the_size(#[case] pods: u32, #[case] address: &str, #[case] sidecars: u32) {
    assert_eq!(ReplicaSize::covering(pods).mark("api:443"), address);
    assert_eq!(ReplicaSize::of_address(address).sidecars(), sidecars);
}
