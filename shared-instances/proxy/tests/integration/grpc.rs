use std::pin::Pin;

use futures::{Stream, StreamExt, stream};
use tokio::{net::TcpListener, sync::mpsc};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Code, Request, Response, Status, Streaming, transport::Channel};
use trilby_net::http2::Windows;
use trilby_proto::{
    common::v1::{InvokeRequest, InvokeResponse},
    placement::v1::{
        Host, PlacementOrder,
        placement_client::PlacementClient,
        placement_server::{Placement, PlacementServer},
    },
    runtime::v1::{
        ListInputBindingsResponse, ListTopicSubscriptionsResponse, TopicEventRequest,
        TopicEventResponse,
        app_callback_client::AppCallbackClient,
        app_callback_server::{AppCallback, AppCallbackServer},
    },
};

use crate::setup::{ForwarderOptions, forwarder_for, forwarding};

/// A test app that uses gRPC.
struct App;

type RpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl AppCallback for App {
    async fn on_invoke(&self, request: Request<InvokeRequest>) -> RpcResult<InvokeResponse> {
        let trace = request.metadata().get("traceparent").cloned();
        let InvokeRequest { method, data, .. } = request.into_inner();
        if method == "fail" {
            let mut status = Status::not_found("no such order");
            status
                .metadata_mut()
                .insert("x-reason", "gone".parse().unwrap());
            return Err(status);
        }
        let mut response = Response::new(InvokeResponse {
            data,
            content_type: method,
        });
        if let Some(trace) = trace {
            response.metadata_mut().insert("traceparent", trace);
        }
        Ok(response)
    }

    async fn list_topic_subscriptions(
        &self,
        _request: Request<()>,
    ) -> RpcResult<ListTopicSubscriptionsResponse> {
        Ok(Response::new(ListTopicSubscriptionsResponse::default()))
    }

    async fn on_topic_event(
        &self,
        _request: Request<TopicEventRequest>,
    ) -> RpcResult<TopicEventResponse> {
        Ok(Response::new(TopicEventResponse::default()))
    }

    async fn list_input_bindings(
        &self,
        _request: Request<()>,
    ) -> RpcResult<ListInputBindingsResponse> {
        Ok(Response::new(ListInputBindingsResponse::default()))
    }
}

/// Responds to each message. The placement API is used here only as an example of a bidirectional
/// stream.
#[tonic::async_trait]
impl Placement for App {
    type ReportDaprStatusStream =
        Pin<Box<dyn Stream<Item = Result<PlacementOrder, Status>> + Send>>;

    async fn report_dapr_status(
        &self,
        request: Request<Streaming<Host>>,
    ) -> RpcResult<Self::ReportDaprStatusStream> {
        let orders = request.into_inner().map(|host| {
            let host = host?;
            if host.name == "end" {
                return Err(Status::aborted("as asked"));
            }
            Ok(PlacementOrder {
                operation: host.name,
                ..PlacementOrder::default()
            })
        });
        Ok(Response::new(orders.boxed()))
    }
}

pub(crate) async fn app() -> std::net::SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = Windows::CLIENT
        .grpc_server()
        .add_service(AppCallbackServer::new(App))
        .add_service(PlacementServer::new(App));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    address
}

pub(crate) async fn channel(to: std::net::SocketAddr) -> Channel {
    let endpoint = trilby_net::http2::endpoint(format!("http://{to}")).unwrap();
    endpoint.connect().await.unwrap()
}

fn invoke(method: &str) -> InvokeRequest {
    InvokeRequest {
        method: method.into(),
        ..InvokeRequest::default()
    }
}

#[tokio::test]
async fn forwards_calls_metadata_and_status() {
    let proxy = forwarder_for(&[app().await]).await;
    let mut client = AppCallbackClient::new(channel(proxy.address).await);
    let mut request = Request::new(invoke("orders"));
    request
        .metadata_mut()
        .insert("traceparent", "00-1-2-01".parse().unwrap());
    let response = client.on_invoke(request).await.unwrap();
    assert_eq!(response.metadata().get("traceparent").unwrap(), "00-1-2-01");
    assert_eq!(response.into_inner().content_type, "orders");

    let status = client.on_invoke(invoke("fail")).await.unwrap_err();
    assert_eq!(
        (status.code(), status.message()),
        (Code::NotFound, "no such order")
    );
    assert_eq!(status.metadata().get("x-reason").unwrap(), "gone");
}

#[tokio::test]
async fn forwards_bidirectional_streams_message_by_message() {
    let proxy = forwarder_for(&[app().await]).await;
    let mut client = PlacementClient::new(channel(proxy.address).await);
    let (hosts, sent) = mpsc::channel(1);
    let host = |name: &str| Host {
        name: name.into(),
        ..Host::default()
    };
    hosts.send(host("first")).await.unwrap();
    let responses = client.report_dapr_status(ReceiverStream::new(sent)).await;
    let mut responses = responses.unwrap().into_inner();
    assert_eq!(
        responses.message().await.unwrap().unwrap().operation,
        "first"
    );
    for index in 0..100 {
        hosts.send(host(&index.to_string())).await.unwrap();
        let order = responses.message().await.unwrap().unwrap();
        assert_eq!(order.operation, index.to_string());
    }
    hosts.send(host("end")).await.unwrap();
    let status = responses.message().await.unwrap_err();
    assert_eq!(
        (status.code(), status.message()),
        (Code::Aborted, "as asked")
    );
}

#[tokio::test]
async fn stream_closes_when_client_closes_it() {
    let proxy = forwarder_for(&[app().await]).await;
    let mut client = PlacementClient::new(channel(proxy.address).await);
    let hosts = stream::iter(["a", "b"].map(|name| Host {
        name: name.into(),
        ..Host::default()
    }));
    let responses = client.report_dapr_status(hosts).await.unwrap().into_inner();
    assert_eq!(responses.count().await, 2);
}

#[tokio::test]
async fn returns_unavailable_after_hold_timeout() {
    let hold = std::time::Duration::from_millis(50);
    let proxy = forwarding(ForwarderOptions {
        hold,
        ..ForwarderOptions::default()
    })
    .await;
    let mut client = AppCallbackClient::new(channel(proxy.address).await);
    let status = client.on_invoke(invoke("orders")).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    assert_eq!(status.message(), "the app has no ready endpoint");
}
