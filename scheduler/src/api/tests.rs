//! Tests of the gRPC API, mainly that every RPC rejects a caller that acts for another app.

use std::time::Duration;

use bytes::{BufMut, BytesMut};
use rstest::rstest;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};
use tonic::{Code, body::Body, transport::server::TcpIncoming};
use tower::{Layer, ServiceExt};
use trilby_k8s::PodEvents;
use trilby_net::{CallLimit, Peer, http2::Windows};
use trilby_proto::scheduler::v1::{
    ConcurrencyLimit, ConcurrencyLimitActor, DeleteByMetadataRequest, DeleteByNamePrefixRequest,
    DeleteJobRequest, GetJobRequest, Job, JobMetadata, JobTargetMetadata, ListJobsRequest,
    ScheduleJobRequest, TargetActorReminder, TargetJob, WatchJobsRequest, WatchJobsRequestInitial,
    concurrency_limit::Target, job_target_metadata::Type, scheduler_server::SchedulerServer,
    watch_jobs_request::WatchJobRequestType,
};
use trilby_scheduler_core::{Ownership, clock::Comparison};

use super::*;
use crate::{Flags, clock::Witnesses, dispatcher::Dispatcher, store};

const CALLER_ID: &str = "spiffe://elsewhere/ns/default/app";

/// Returns an encoded request for `rpc` that names the given namespace and app ID.
fn request(rpc: &str, namespace: String, app_id: String) -> Vec<u8> {
    let initial = WatchJobsRequestInitial {
        namespace: namespace.clone(),
        app_id: app_id.clone(),
        ..Default::default()
    };
    let metadata = Some(JobMetadata {
        namespace,
        app_id,
        ..Default::default()
    });
    match rpc {
        "ScheduleJob" => ScheduleJobRequest {
            metadata,
            ..Default::default()
        }
        .encode_to_vec(),
        "GetJob" => GetJobRequest {
            metadata,
            ..Default::default()
        }
        .encode_to_vec(),
        "DeleteJob" => DeleteJobRequest {
            metadata,
            ..Default::default()
        }
        .encode_to_vec(),
        "ListJobs" => ListJobsRequest { metadata }.encode_to_vec(),
        "DeleteByMetadata" => DeleteByMetadataRequest {
            metadata,
            ..Default::default()
        }
        .encode_to_vec(),
        "DeleteByNamePrefix" => DeleteByNamePrefixRequest {
            metadata,
            ..Default::default()
        }
        .encode_to_vec(),
        _ => WatchJobsRequest {
            watch_job_request_type: Some(WatchJobRequestType::Initial(initial)),
        }
        .encode_to_vec(),
    }
}

/// Returns an API whose store is unreachable.
#[expect(clippy::disallowed_methods, reason = "the task stops with the test")]
fn api(hosts: &watch::Sender<Option<Vec<String>>>) -> Api {
    let metrics = Metrics::default();
    let (_dispatcher, handle) = Dispatcher::for_tests(Ownership::Partitioned);
    let stopping = CancellationToken::new();
    let arguments = [
        "scheduler",
        "--tenant-limits",
        "--namespace-space-quota=1Ki",
    ]
    .map(Into::into);
    let flags: Flags = trilby_config::args::parse_from(arguments).unwrap();
    let limits = flags.limits.limits();
    let api = Api::new(
        store::unreachable(),
        Budgets::new(limits, true, Arc::default(), PodEvents::default()),
        handle,
        hosts.subscribe(),
        true,
        metrics,
        stopping,
    );
    tokio::spawn(api.follow_list());
    api
}

/// Calls `rpc` as a client with the given SPIFFE ID and returns the response status.
async fn call(rpc: &str, id: Option<&str>, message: &[u8]) -> Status {
    let hosts = watch::Sender::new(Some(Vec::new()));
    let api = api(&hosts);
    let mut bytes = BytesMut::new();
    bytes.put_u8(0);
    bytes.put_u32(message.len().try_into().unwrap());
    bytes.put_slice(message);
    let uri = format!("/dapr.proto.scheduler.v1.Scheduler/{rpc}");
    let body = Body::new(http_body_util::Full::from(bytes.freeze()));
    let mut request = http::Request::post(uri).body(body).unwrap();
    let peer = Peer::new(([127, 0, 0, 1], 1).into(), id.map(|id| id.parse().unwrap()));
    request.extensions_mut().insert(peer);
    let server = CallLimit::new(1, Duration::ZERO).layer(SchedulerServer::new(api));
    let response = server.oneshot(request).await.unwrap();
    if let Some(status) = Status::from_header_map(response.headers()) {
        return status;
    }
    let body = http_body_util::BodyExt::collect(response.into_body())
        .await
        .unwrap();
    Status::from_header_map(body.trailers().unwrap()).unwrap()
}

#[rstest]
#[tokio::test]
async fn rejects_caller_that_acts_for_another_app(
    #[values(
        "ScheduleJob",
        "GetJob",
        "DeleteJob",
        "ListJobs",
        "DeleteByMetadata",
        "DeleteByNamePrefix",
        "WatchJobs"
    )]
    rpc: &str,
) {
    for (id, namespace, app_id, code, text) in [
        (
            Some(CALLER_ID),
            "default",
            "b",
            Code::PermissionDenied,
            "identity does not match request",
        ),
        (
            Some(CALLER_ID),
            "b",
            "app",
            Code::PermissionDenied,
            "identity does not match request",
        ),
        (
            Some(CALLER_ID),
            "",
            "app",
            Code::InvalidArgument,
            "missing namespace or appID in request",
        ),
        (
            None,
            "default",
            "app",
            Code::Unauthenticated,
            "failed to get identity from context",
        ),
    ] {
        let status = call(rpc, id, &request(rpc, namespace.into(), app_id.into())).await;
        assert_eq!(status.code(), code, "{rpc}");
        assert!(status.message().ends_with(text), "{rpc}: {status}");
    }
}

fn create(overwrite: bool) -> ScheduleJobRequest {
    ScheduleJobRequest {
        overwrite,
        ..Default::default()
    }
}

fn activity_result() -> ScheduleJobRequest {
    let actor = TargetActorReminder {
        r#type: "dapr.internal.default.app.workflow".into(),
        id: "1".into(),
    };
    ScheduleJobRequest {
        name: "activity-result-1".into(),
        job: Some(Job::default()),
        metadata: Some(JobMetadata {
            namespace: "default".into(),
            app_id: "app".into(),
            target: Some(JobTargetMetadata {
                r#type: Some(Type::Actor(actor)),
            }),
            ..Default::default()
        }),
        overwrite: false,
    }
}

/// The call arrives at 1000 ms. `lists` has the times at which the list changes.
#[rstest]
#[case::usual(&[500], create(false), 1000)]
#[case::idempotent(&[990], create(true), 1000)]
#[case::result_of_activity(&[990], activity_result(), 1000)]
#[case::waits_for_the_list(&[1050], create(false), 1250)]
#[case::arrives_just_after_the_list(&[990], create(false), 1190)]
#[case::next_list_follows(&[990, 1180], create(false), 1380)]
#[tokio::test(start_paused = true)]
async fn new_job_is_not_stored_while_daprd_cancels_its_call(
    #[case] lists: &[u64],
    #[case] request: ScheduleJobRequest,
    #[case] proceeds_at: u64,
) {
    let hosts = watch::Sender::new(None);
    let api = api(&hosts);
    let start = Instant::now();
    let at = |milliseconds| start + Duration::from_millis(milliseconds);
    let call = async {
        sleep_until(at(1000)).await;
        // The request is rejected after the wait, before it reaches the store.
        let status = api.schedule_job(Request::new(request)).await.unwrap_err();
        assert_ne!(status.code(), Code::Cancelled);
        assert_eq!(Instant::now(), at(proceeds_at));
    };
    tokio::join!(call, async {
        for &time in lists {
            sleep_until(at(time)).await;
            hosts.send_replace(Some(vec![time.to_string()]));
        }
    });
}

#[rstest]
#[case::list_keeps_changing(false, QUORUM_TIMEOUT)]
#[case::replica_stops(true, Duration::from_millis(100))]
#[tokio::test(start_paused = true)]
async fn new_job_is_redirected_if_the_list_does_not_settle(
    #[case] stops: bool,
    #[case] expected: Duration,
) {
    let hosts = watch::Sender::new(None);
    let api = api(&hosts);
    let start = Instant::now();
    let changes = async {
        loop {
            hosts.send_replace(Some(Vec::new()));
            sleep(Duration::from_millis(100)).await;
            if stops {
                api.watcher.stopping.cancel();
            }
        }
    };
    let status = tokio::select! {
        result = api.schedule_job(Request::new(create(false))) => result.unwrap_err(),
        () = changes => unreachable!(),
    };
    assert_eq!(
        (status.code(), start.elapsed()),
        (Code::Cancelled, expected)
    );
}

#[rstest]
#[case::subscribes("dapr.internal.default.shop.workflow", "cart")]
#[case::limits("cart", "dapr.internal.default.shop.workflow")]
#[tokio::test]
async fn rejects_stream_for_the_workflows_of_another_app(
    #[case] subscribed: String,
    #[case] limited: String,
) {
    let initial = WatchJobsRequestInitial {
        namespace: "default".into(),
        app_id: "app".into(),
        actor_types: vec![subscribed],
        concurrency_limits: vec![ConcurrencyLimit {
            target: Some(Target::Actor(ConcurrencyLimitActor { r#type: limited })),
            ..Default::default()
        }],
        ..Default::default()
    };
    let request = WatchJobsRequest {
        watch_job_request_type: Some(WatchJobRequestType::Initial(initial)),
    };
    let status = call("WatchJobs", Some(CALLER_ID), &request.encode_to_vec()).await;
    assert_eq!(status.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn rejects_subscription_that_repeats_a_long_namespace_for_many_types() {
    let namespace = "n".repeat(1_000);
    let id = format!("spiffe://elsewhere/ns/{namespace}/app");
    let initial = WatchJobsRequestInitial {
        namespace,
        app_id: "app".into(),
        actor_types: (0..100_000).map(|number| number.to_string()).collect(),
        ..Default::default()
    };
    let request = WatchJobsRequest {
        watch_job_request_type: Some(WatchJobRequestType::Initial(initial)),
    };
    let status = call("WatchJobs", Some(&id), &request.encode_to_vec()).await;
    assert_eq!(status.code(), Code::ResourceExhausted);
}

#[tokio::test(start_paused = true)]
async fn replica_without_quorum_sends_sidecars_to_other_replicas() {
    let hosts = watch::Sender::new(Some(vec!["a:50006".to_owned()]));
    let api = api(&hosts);
    let watched = api.watch_hosts(Request::new(WatchHostsRequest {})).await;
    let mut lists = watched.unwrap().into_inner();
    let first = lists.next().await.unwrap().unwrap();
    assert_eq!(first.hosts[0].address, "a:50006");
    hosts.send_replace(None);
    assert!(lists.next().await.is_none());
    let result = api
        .list_jobs(Request::new(ListJobsRequest::default()))
        .await;
    assert_eq!(result.unwrap_err().code(), Code::Cancelled);
}

#[tokio::test(start_paused = true)]
async fn rejects_job_that_exceeds_the_namespace_space_quota() {
    let hosts = watch::Sender::new(Some(Vec::new()));
    let data = Some(prost_types::Any {
        value: vec![0; 1024],
        ..Default::default()
    });
    let mut request = Request::new(ScheduleJobRequest {
        name: "large".into(),
        job: Some(Job {
            due_time: Some("1h".into()),
            data,
            ..Default::default()
        }),
        metadata: Some(JobMetadata {
            namespace: "default".into(),
            app_id: "app".into(),
            target: Some(JobTargetMetadata {
                r#type: Some(Type::Job(TargetJob {})),
            }),
            ..Default::default()
        }),
        ..Default::default()
    });
    let peer = Peer::new(([127, 0, 0, 1], 1).into(), Some(CALLER_ID.parse().unwrap()));
    request.extensions_mut().insert(peer);
    let status = api(&hosts).schedule_job(request).await.unwrap_err();
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert!(
        status.message().ends_with("--namespace-space-quota=1Ki"),
        "{status}"
    );
}

#[tokio::test(start_paused = true)]
async fn replica_whose_clock_has_jumped_redirects_sidecars_at_once() {
    let hosts = watch::Sender::new(None);
    let api = api(&hosts);
    api.clock.accept(Timestamp::now() - Duration::from_hours(1));
    let start = tokio::time::Instant::now();
    let scheduled = api
        .schedule_job(Request::new(ScheduleJobRequest::default()))
        .await;
    assert_eq!(scheduled.unwrap_err().code(), Code::Cancelled);
    let lists = api
        .watch_hosts(Request::new(WatchHostsRequest {}))
        .await
        .unwrap();
    assert!(lists.into_inner().next().await.is_none());
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test]
async fn replica_without_a_quorum_confirms_the_time() {
    let hosts = watch::Sender::new(None);
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let addresses = [incoming.local_addr().unwrap().to_string()].into();
    let mut server = Windows::CLIENT.grpc_server();
    let server = server.add_service(SchedulerServer::new(api(&hosts)));
    let witnesses = Witnesses::default();
    tokio::select! {
        result = server.serve_with_incoming(incoming) => panic!("{result:?}"),
        comparison = witnesses.compare(&addresses) => assert_eq!(comparison, Comparison::Confirmed),
    }
    assert_eq!(witnesses.compare(&addresses).await, Comparison::Unknown);
}
