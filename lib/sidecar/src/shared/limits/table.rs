//! The settings and types of Components whose effect depends on the number of daprd processes
//! (Dapr: `components-contrib`).
//!
//! Kafka, Event Hubs, Kinesis and `RocketMQ` are absent from [`SETTINGS`], because their partitions
//! limit the concurrency, regardless of the number of processes.

/// A setting that limits one daprd.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Setting {
    pub(super) types: &'static [&'static str],
    pub(super) name: &'static str,
    /// The value that applies if the Component has none. Empty if the default is no limit in practice.
    pub(super) default: &'static str,
    pub(super) effect: Effect,
}

/// What a setting limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The concurrent events of all topics together.
    Workers,
    /// The concurrent events of each topic. The Component accepts values up to `max`.
    Events { max: u32 },
    /// Like `Events`, but the broker redelivers an event that waits for a few seconds. daprd must
    /// therefore not take more events than a sidecar.
    ExpiringEvents,
    /// One event of each topic at a time, if the setting has this value.
    Serial(&'static str),
    /// The connections to a server. The default is a minimum, which grows with the node's CPUs.
    Connections,
    /// The connections to a broker, of which each subscription of each pod occupies one.
    Subscriptions,
    /// The requests per second.
    Rate,
}

pub(super) const CONCURRENCY_MODE: &str = "concurrencyMode";
const EVENTS: Effect = Effect::Events {
    max: i32::MAX.unsigned_abs(),
};
const SERVICE_BUS: &[&str] = &[
    "pubsub.azure.servicebus",
    "pubsub.azure.servicebus.queues",
    "pubsub.azure.servicebus.topics",
    "pubsub.azure.servicebusqueues",
];
const SERVICE_BUS_BINDING: &[&str] = &[
    "bindings.azure.servicebus.queues",
    "bindings.azure.servicebusqueues",
];
const SQS: &[&str] = &["pubsub.aws.snssqs", "pubsub.snssqs"];
const POSTGRESQL: &[&str] = &[
    "bindings.postgres",
    "bindings.postgresql",
    "configuration.postgres",
    "configuration.postgresql",
    "state.cockroachdb",
    "state.postgres",
    "state.postgresql",
    "state.yugabyte",
    "state.yugabytedb",
];
const REDIS: &[&str] = &[
    "bindings.redis",
    "configuration.redis",
    "lock.redis",
    "state.redis",
];

#[rustfmt::skip]
pub(super) static SETTINGS: [Setting; 19] = [
    row(&["pubsub.redis"], "concurrency", "10", Effect::Workers),
    row(&["pubsub.rabbitmq"], "prefetchCount", "", Effect::Events { max: 255 }),
    row(&["pubsub.rabbitmq"], CONCURRENCY_MODE, "", Effect::Serial("single")),
    row(&["pubsub.pulsar"], "maxConcurrentHandlers", "100", EVENTS),
    row(&["pubsub.pulsar"], "processMode", "", Effect::Serial("sync")),
    row(&["pubsub.gcp.pubsub"], "maxOutstandingMessages", "", EVENTS),
    row(&["pubsub.jetstream"], CONCURRENCY_MODE, "single", Effect::Serial("single")),
    row(SERVICE_BUS, "maxConcurrentHandlers", "", EVENTS),
    row(SERVICE_BUS, "maxActiveMessages", "", EVENTS),
    row(SERVICE_BUS_BINDING, "maxConcurrentHandlers", "1", EVENTS),
    row(SERVICE_BUS_BINDING, "maxActiveMessages", "1", EVENTS),
    row(SQS, "concurrencyLimit", "", Effect::ExpiringEvents),
    row(SQS, CONCURRENCY_MODE, "", Effect::Serial("single")),
    row(&["bindings.zeebe.jobworker"], "concurrency", "4", Effect::ExpiringEvents),
    row(POSTGRESQL, "maxConns", "4", Effect::Connections),
    // The real default is 10 for each CPU of the node. Connections are opened only when they are needed.
    row(&["pubsub.redis"], "poolSize", "100", Effect::Subscriptions),
    row(REDIS, "poolSize", "", Effect::Connections),
    row(&["bindings.mysql"], "maxOpenConns", "", Effect::Connections),
    row(&["middleware.http.ratelimit"], "maxRequestsPerSecond", "100", Effect::Rate),
];

/// The input bindings that deliver one event at a time, and have no setting for it.
pub(super) static SERIAL_BINDINGS: Setting = row(
    &[
        "bindings.aws.sqs",
        "bindings.azure.storagequeues",
        "bindings.kubemq",
        "bindings.rabbitmq",
    ],
    "",
    "",
    Effect::Serial(""),
);

/// The types whose data is in the memory or the files of one daprd.
pub(super) const LOCAL_TYPES: [&str; 7] = [
    "binarystore.in-memory",
    "pubsub.in-memory",
    "search.in-memory",
    "state.in-memory",
    "state.sqlite",
    "state.sqlite3",
    "vector.in-memory",
];

/// Returns true if the replicas of an instance would not divide the messages of a Component. Each would
/// get a copy, or they would compete for one connection. `value` returns a setting or an empty string.
pub(super) fn lacks_group(type_: &str, value: impl Fn(&str) -> String) -> bool {
    match type_ {
        "pubsub.mqtt" | "pubsub.mqtt3" | "pubsub.solace.amqp" => true,
        "bindings.mqtt" | "bindings.mqtt3" => !value("topic").starts_with("$share/"),
        "pubsub.jetstream" => value("queueGroupName").is_empty(),
        "pubsub.kubemq" => value("group").is_empty(),
        "pubsub.pulsar" => value("subscribeType").eq_ignore_ascii_case("exclusive"),
        "pubsub.rocketmq" => value("consumerModel").eq_ignore_ascii_case("broadcasting"),
        _ => false,
    }
}

const fn row(
    types: &'static [&'static str],
    name: &'static str,
    default: &'static str,
    effect: Effect,
) -> Setting {
    Setting {
        types,
        name,
        default,
        effect,
    }
}
