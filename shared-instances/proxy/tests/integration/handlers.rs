//! Tests that an event goes only to the pods that have subscribed to it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http::Request;
use hyper::body::Incoming;
use prost::Message;
use rstest::rstest;
use serde_json::json;
use tokio::time::timeout;
use trilby_proto::runtime::v1::{
    ListInputBindingsResponse, ListTopicSubscriptionsResponse, TopicEventRequest, TopicSubscription,
};
use trilby_proxy_core::{
    endpoint::{Endpoint, State},
    pool::REFUSED_BACKOFF,
};

use crate::{
    backend::{Backend, reply, unused_address},
    client::{Caller, Http},
    setup::{DEADLINE, Forwarding, bare, forwarder_for},
};

const CALLBACK: &str = "/dapr.proto.runtime.v1.AppCallback";
/// Time in which an event would reach a pod.
const SETTLE: Duration = Duration::from_millis(200);

#[derive(Clone, Copy)]
enum Trigger {
    HttpTopic,
    HttpBinding,
    GrpcTopic,
    GrpcBinding,
}

fn framed(message: &impl Message) -> Vec<u8> {
    let length = u32::try_from(message.encoded_len()).unwrap();
    [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()].concat()
}

/// Starts a pod whose routes and Components are named after its revision.
async fn pod(revision: &'static str) -> Backend {
    Backend::start(move |request: Request<Incoming>| async move {
        let path = request.uri().path();
        let message = match path.strip_prefix(CALLBACK) {
            Some("/ListTopicSubscriptions") => framed(&ListTopicSubscriptionsResponse {
                subscriptions: vec![TopicSubscription {
                    pubsub_name: revision.into(),
                    topic: "orders".into(),
                    ..TopicSubscription::default()
                }],
            }),
            Some("/ListInputBindings") => framed(&ListInputBindingsResponse {
                bindings: vec![revision.into()],
            }),
            Some(_) => Vec::new(),
            None if path == "/dapr/subscribe" => {
                let routes = json!({"default": revision});
                return reply(
                    200,
                    json!([{"topic": "orders", "routes": routes}]).to_string(),
                );
            }
            None => return reply(if path[1..] == *revision { 200 } else { 404 }, ""),
        };
        let mut response = reply(200, message);
        for (name, value) in [("content-type", "application/grpc"), ("grpc-status", "0")] {
            response.headers_mut().insert(name, value.parse().unwrap());
        }
        response
    })
    .await
}

fn events(pod: &Backend) -> usize {
    let requests = pod.requests().into_iter();
    let events = requests.filter(|event| event.method == "POST" && !event.path.contains("List"));
    events.count()
}

async fn call_grpc(proxy: &Forwarding, method: &str, message: &impl Message) {
    let headers = [("content-type", "application/grpc")];
    let daprd = Caller::new(proxy.address, Http::Two);
    let path = format!("{CALLBACK}/{method}");
    daprd.call("POST", &path, &headers, framed(message)).await;
}

impl Trigger {
    /// Starts a replica whose daprd has read the triggers of `pod`.
    async fn replica(self, pod: &Backend) -> Forwarding {
        let proxy = forwarder_for(&[pod.address]).await;
        let daprd = Caller::new(proxy.address, Http::One);
        match self {
            Self::HttpTopic => drop(daprd.get("/dapr/subscribe").await),
            Self::HttpBinding => drop(daprd.call("OPTIONS", "/old", &[], "").await),
            Self::GrpcTopic => call_grpc(&proxy, "ListTopicSubscriptions", &()).await,
            Self::GrpcBinding => call_grpc(&proxy, "ListInputBindings", &()).await,
        }
        proxy
    }

    async fn deliver(self, proxy: &Forwarding) {
        match self {
            Self::HttpTopic | Self::HttpBinding => {
                let daprd = Caller::new(proxy.address, Http::One);
                daprd.call("POST", "/old", &[], "{}").await;
            }
            Self::GrpcTopic => {
                let event = TopicEventRequest {
                    pubsub_name: "old".into(),
                    topic: "orders".into(),
                    data: vec![0; 100_000],
                    ..TopicEventRequest::default()
                };
                call_grpc(proxy, "OnTopicEvent", &event).await;
            }
            // A string is encoded as field 1, which is the binding's name.
            Self::GrpcBinding => call_grpc(proxy, "OnBindingEvent", &"old".to_owned()).await,
        }
    }
}

#[rstest]
#[tokio::test]
async fn event_goes_only_to_pods_that_have_subscribed(
    #[values(
        Trigger::HttpTopic,
        Trigger::HttpBinding,
        Trigger::GrpcTopic,
        Trigger::GrpcBinding
    )]
    trigger: Trigger,
) {
    let (old, new) = (pod("old").await, pod("new").await);
    let proxy = trigger.replica(&old).await;
    let set_pods = |pods: &[_]| proxy.forwarder.set_endpoints(bare(pods));
    set_pods(&[old.address, new.address]);
    for _ in 0..10 {
        trigger.deliver(&proxy).await;
    }
    assert_eq!((events(&old), events(&new)), (10, 0));

    set_pods(&[new.address]);
    let mut event = Box::pin(trigger.deliver(&proxy));
    timeout(SETTLE, &mut event).await.unwrap_err();
    let rolled_back = pod("old").await;
    set_pods(&[new.address, rolled_back.address]);
    timeout(DEADLINE, event).await.unwrap();
    assert_eq!((events(&rolled_back), events(&new)), (1, 0));
}

#[tokio::test]
async fn pod_that_is_ready_before_it_listens_is_asked_first() {
    let proxy = Trigger::HttpTopic.replica(&pod("old").await).await;
    let address = unused_address().await;
    proxy.forwarder.set_endpoints(bare(&[address]));
    let mut event = Box::pin(Trigger::HttpTopic.deliver(&proxy));
    timeout(SETTLE, &mut event).await.unwrap_err();
    let new = Backend::at(address, |_| async { reply(404, "") }).await;
    timeout(REFUSED_BACKOFF + SETTLE, event).await.unwrap_err();
    assert_eq!(events(&new), 0);
}

#[tokio::test]
async fn pod_that_is_not_ready_is_asked_first() {
    let (old, new) = (pod("old").await, pod("new").await);
    let proxy = Trigger::HttpTopic.replica(&old).await;
    proxy.forwarder.set_endpoints(vec![Endpoint {
        state: State::Unready,
        ..Endpoint::bare(new.address)
    }]);
    let event = Trigger::HttpTopic.deliver(&proxy);
    timeout(SETTLE, event).await.unwrap_err();
    assert_eq!(events(&new), 0);
}

#[tokio::test]
async fn pod_gets_events_once_it_has_warmed_up() {
    let proxy = Trigger::HttpBinding.replica(&pod("old").await).await;
    let is_warm = Arc::new(AtomicBool::new(false));
    let state = is_warm.clone();
    let status = move || {
        if state.load(Ordering::Relaxed) {
            200
        } else {
            429
        }
    };
    let slow = Backend::start(move |_| std::future::ready(reply(status(), ""))).await;
    proxy.forwarder.set_endpoints(bare(&[slow.address]));
    let mut event = Box::pin(Trigger::HttpBinding.deliver(&proxy));
    timeout(SETTLE, &mut event).await.unwrap_err();
    is_warm.store(true, Ordering::Relaxed);
    timeout(DEADLINE, event).await.unwrap();
    assert_eq!(events(&slow), 1);
}

#[tokio::test]
async fn event_of_a_subscription_resource_goes_to_any_pod() {
    let (old, new) = (pod("old").await, pod("new").await);
    let proxy = Trigger::HttpTopic.replica(&old).await;
    proxy.forwarder.set_endpoints(bare(&[new.address]));
    let daprd = Caller::new(proxy.address, Http::One);
    let event = daprd.call("POST", "/declared-elsewhere", &[], "{}");
    timeout(DEADLINE, event).await.unwrap();
    assert_eq!(events(&new), 1);
}
