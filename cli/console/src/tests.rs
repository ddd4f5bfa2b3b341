//! Tests of the watches, routes and access control against an in-memory API server.

mod actions;
mod fairness;
mod logs;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{Request, Response, StatusCode, header};
use futures::{FutureExt, StreamExt};
use http_body_util::BodyExt;
use rstest::rstest;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;
use trilby_check::{PodAccess, Pods, objects};
use trilby_check_core::{FactSource, PodEndpoint, PodRequest};
use trilby_fake_kube::{ApiServer, Reaction};
use trilby_runtime::{Health, LoopMonitor};

use crate::cluster::Cluster;
use crate::console::Console;
use crate::routes;

const TOKEN_REVIEWS: &str = "/apis/authentication.k8s.io/v1/tokenreviews";
const ACCESS_REVIEWS: &str = "/apis/authorization.k8s.io/v1/subjectaccessreviews";

/// One path for each kind of page.
const PAGES: [&str; 23] = [
    "/graph",
    "/workflows",
    "/jobs/shop",
    "/apps/shop/cart/workflows",
    "/apps/shop/cart/workflows/trip-1",
    "/rollout",
    "/",
    "/apps",
    "/apps/shop/cart",
    "/apps/shop/cart/runtime",
    "/apps/shop/cart/calls",
    "/apps/shop/cart/logs",
    "/resources",
    "/resources/components/shop/store",
    "/control-plane",
    "/trust",
    "/actors",
    "/jobs",
    "/shared",
    "/keys",
    "/findings",
    "/findings/InMemoryComponent",
    "/upgrade",
];

struct Fixture {
    server: ApiServer,
    console: Console,
    cluster: Arc<Cluster>,
}

impl Fixture {
    /// Creates the namespaces `shop` and `bank`. Each namespace has one app and one component. The
    /// component causes a finding.
    ///
    /// The token `t` belongs to a user who can see `shop`. To authenticate as a service account,
    /// use its name as the token. Service accounts have no permissions.
    async fn new() -> Self {
        let server = ApiServer::new();
        for (namespace, app, store) in [
            ("shop", "cart", "store"),
            ("bank", "bank-ledger", "bank-store"),
        ] {
            let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": app});
            let template =
                json!({"metadata": {"annotations": annotations}, "spec": {"containers": []}});
            server.put(
                &format!("/apis/apps/v1/namespaces/{namespace}/deployments"),
                json!({"metadata": {"name": app}, "spec": {"selector": {}, "template": template}}),
            );
            server.put(&format!("/apis/dapr.io/v1alpha1/namespaces/{namespace}/components"),
                json!({"metadata": {"name": store}, "spec": {"type": "state.in-memory", "version": "v1"}}));
        }
        server.react(review);
        let sources: Vec<FactSource> = FactSource::all().collect();
        let health = Health::default();
        let cluster = Arc::new(Cluster::new("prod", &sources, &health));
        for source in sources {
            let objects = objects(server.client(), source, None);
            spawn(cluster.clone().follow(source, objects));
        }
        spawn(cluster.clone().run_checks());
        let mut changes = cluster.changes();
        while !health.is_healthy() {
            changes.changed().await.unwrap();
        }
        let console = Console::new(
            cluster.clone(),
            server.client(),
            PodAccess::Proxy,
            CancellationToken::new(),
        );
        Self {
            server,
            console,
            cluster,
        }
    }
}

/// Responds to `TokenReview` and `SubjectAccessReview` requests.
fn review(request: &trilby_fake_kube::Request) -> Option<Reaction> {
    let spec = &request.body["spec"];
    let status = match &*request.path {
        TOKEN_REVIEWS
            if spec["token"]
                .as_str()?
                .starts_with("system:serviceaccount:") =>
        {
            json!({"authenticated": true, "user": {"username": spec["token"]}})
        }
        TOKEN_REVIEWS => {
            json!({"authenticated": spec["token"] == "t", "user": {"username": "ann", "groups": ["team"]}})
        }
        ACCESS_REVIEWS => {
            let is_ann = spec["user"] == "ann" && spec["groups"][0] == "team";
            json!({"allowed": is_ann && spec["resourceAttributes"]["namespace"] == "shop"})
        }
        _ => return None,
    };
    Some(Reaction::Respond(
        201,
        json!({"metadata": {}, "spec": spec, "status": status}),
    ))
}

#[expect(
    clippy::disallowed_methods,
    reason = "the tasks stop when the test ends"
)]
fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(task);
}

async fn get(router: &Router, path: &str, headers: &[(&str, &str)]) -> Response<Body> {
    let mut request = Request::get(path).header("host", "localhost:8080");
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    router
        .clone()
        .oneshot(request.body(Body::empty()).unwrap())
        .await
        .unwrap()
}

async fn text(response: Response<Body>) -> String {
    let body = response.into_body().collect().await.unwrap().to_bytes();
    String::from_utf8(body.into()).unwrap()
}

/// Returns the first chunk of a streaming response.
async fn first(response: Response<Body>) -> String {
    let frame = response
        .into_body()
        .into_data_stream()
        .next()
        .await
        .unwrap();
    String::from_utf8(frame.unwrap().into()).unwrap()
}

async fn log_in(router: &Router, token: &str) -> Response<Body> {
    let request = Request::post("/login")
        .body(Body::from(format!("token={token}")))
        .unwrap();
    router.clone().oneshot(request).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn open_page_updates_without_reload() {
    let fixture = Fixture::new().await;
    let router = routes::local(fixture.console);
    let page = text(get(&router, "/apps", &[]).await).await;
    assert!(
        page.contains("bank-ledger") && page.contains("cart"),
        "{page}"
    );
    let stream = get(
        &router,
        "/apps",
        &[("accept", "text/html, text/event-stream")],
    )
    .await;
    let mut events = stream.into_body().into_data_stream();
    let mut next =
        async || String::from_utf8(events.next().await.unwrap().unwrap().into()).unwrap();
    assert!(next().await.contains("cart"));
    assert!(
        fixture
            .server
            .delete("/apis/apps/v1/namespaces/shop/deployments/cart")
    );
    let mut event = next().await;
    while event.starts_with(':') {
        event = next().await;
    }
    assert!(
        !event.contains("cart") && event.contains("bank-ledger"),
        "{event}"
    );
    assert!(fixture.cluster.metrics().contains(
        "trilby_findings{reason=\"InMemoryComponent\",severity=\"warning\",namespace=\"bank\"} 1\n"
    ));
}

#[tokio::test(start_paused = true)]
async fn open_app_page_reports_deleted_app() {
    let fixture = Fixture::new().await;
    let router = routes::local(fixture.console);
    let path = "/apps/shop/cart";
    let stream = get(&router, path, &[("accept", "text/event-stream")]).await;
    let mut events = stream.into_body().into_data_stream();
    fixture
        .server
        .delete("/apis/apps/v1/namespaces/shop/deployments/cart");
    let is_not_found = |text: &[u8]| String::from_utf8_lossy(text).contains("does not exist");
    while !is_not_found(&events.next().await.unwrap().unwrap()) {}
    let page = get(&router, path, &[("accept", "text/html")]).await;
    assert_eq!(page.status(), StatusCode::NOT_FOUND);
    assert!(text(page).await.contains("Overview"));
}

#[tokio::test(start_paused = true)]
async fn page_that_blocks_cluster_state_fails_liveness() {
    let health = Health::default();
    let cluster = Cluster::new("prod", &[], &health);
    cluster.with(|_| {
        // Moves the clock without yielding, as a busy loop does.
        tokio::time::advance(LoopMonitor::STALL_TIMEOUT).now_or_never();
        assert!(!health.is_live());
    });
    assert!(health.is_live());
}

/// Checks that a user with access to one namespace sees nothing from other namespaces. Covers HTML,
/// JSON, counts, event streams and error responses.
#[tokio::test(start_paused = true)]
async fn namespace_user_sees_nothing_from_other_namespaces() {
    let fixture = Fixture::new().await;
    let router = routes::with_login(fixture.console);
    let login = log_in(&router, "t").await;
    assert_eq!(login.status(), StatusCode::SEE_OTHER);
    let cookie = login.headers()[header::SET_COOKIE]
        .to_str()
        .unwrap()
        .to_owned();
    assert!(
        cookie.contains("HttpOnly; Secure; SameSite=Strict"),
        "{cookie}"
    );
    let cookie = ("cookie", cookie.split(';').next().unwrap());
    for path in PAGES {
        let page = get(&router, path, &[cookie]).await;
        assert_eq!(page.status(), StatusCode::OK, "{path}");
        let page = text(page).await;
        let json = text(get(&router, path, &[cookie, ("accept", "application/json")]).await).await;
        let event =
            first(get(&router, path, &[cookie, ("accept", "text/event-stream")]).await).await;
        for text in [page, json, event] {
            assert!(!text.contains("bank"), "{path}: {text}");
        }
    }
    for path in [
        "/apps/bank/bank-ledger",
        "/apps/bank/none",
        "/resources/components/bank/bank-store",
    ] {
        let response = get(&router, path, &[cookie]).await;
        assert_eq!(response.status(), StatusCode::NOT_FOUND, "{path}");
        assert!(!text(response).await.contains("bank"));
    }
    let count = text(get(&router, "/", &[cookie, ("accept", "application/json")]).await).await;
    let count: Value = serde_json::from_str(&count).unwrap();
    assert_eq!(count["summary"]["apps"], 1);
}

#[tokio::test(start_paused = true)]
async fn every_page_requires_a_session() {
    let fixture = Fixture::new().await;
    let router = routes::with_login(fixture.console);
    assert_eq!(
        log_in(&router, "wrong").await.status(),
        StatusCode::UNAUTHORIZED
    );
    for path in PAGES {
        for headers in [
            &[][..],
            &[("cookie", "__Host-trilby=x")],
            &[("x-forwarded-user", "ann")],
        ] {
            let response = get(&router, path, headers).await;
            assert_eq!(response.status(), StatusCode::UNAUTHORIZED, "{path}");
            assert!(!text(response).await.contains("InMemoryComponent"));
        }
    }
    // Logging out closes the session's streams.
    let login = log_in(&router, "t").await;
    let cookie = login.headers()[header::SET_COOKIE]
        .to_str()
        .unwrap()
        .split(';')
        .next()
        .unwrap()
        .to_owned();
    let stream = get(
        &router,
        "/apps",
        &[("cookie", &cookie), ("accept", "text/event-stream")],
    )
    .await;
    let request = Request::post("/logout")
        .header("cookie", &cookie)
        .body(Body::empty());
    router.clone().oneshot(request.unwrap()).await.unwrap();
    let events = text(stream).await;
    let (_, last_event) = events.rsplit_once("data: ").unwrap();
    assert!(last_event.contains("Your session has ended."), "{events}");
    assert_eq!(
        get(&router, "/", &[("cookie", &cookie)]).await.status(),
        StatusCode::UNAUTHORIZED
    );
}

#[rstest]
#[case::localhost(&[], StatusCode::OK)]
#[case::other_host(&[("host", "evil.example")], StatusCode::MISDIRECTED_REQUEST)]
#[case::cross_site_request(&[("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "cors")], StatusCode::FORBIDDEN)]
#[case::cross_site_link(&[("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate")], StatusCode::OK)]
#[tokio::test(start_paused = true)]
async fn local_listener_rejects_other_hosts_and_cross_site_requests(
    #[case] headers: &[(&str, &str)],
    #[case] status: StatusCode,
) {
    let router = routes::local(Fixture::new().await.console);
    let mut request = Request::get("/").header("host", "127.0.0.1:8080");
    for (name, value) in headers {
        request.headers_mut().unwrap().insert(
            name.parse::<header::HeaderName>().unwrap(),
            value.parse().unwrap(),
        );
    }
    let response = router
        .oneshot(request.body(Body::empty()).unwrap())
        .await
        .unwrap();
    assert_eq!(response.status(), status);
    if status == StatusCode::OK {
        let policy = response.headers()[header::CONTENT_SECURITY_POLICY]
            .to_str()
            .unwrap();
        assert!(
            policy.starts_with("default-src 'none'; script-src 'self'"),
            "{policy}"
        );
    }
}

#[rstest]
#[case("/", "__Host-trilby")]
#[case("/tools/dapr/", "__Secure-trilby")]
#[tokio::test(start_paused = true)]
async fn the_session_cookie_is_scoped_to_the_base_path(#[case] base: &str, #[case] name: &str) {
    let router = routes::below(base, routes::with_login(Fixture::new().await.console));
    let login = Request::post(format!("{base}login")).body(Body::from("token=t"));
    let response = router.clone().oneshot(login.unwrap()).await.unwrap();
    let header = response.headers()[header::SET_COOKIE].to_str().unwrap();
    let (cookie, attributes) = header.split_once("; ").unwrap();
    assert_eq!(cookie.split_once('=').unwrap().0, name);
    assert_eq!(
        attributes,
        format!("Path={base}; HttpOnly; Secure; SameSite=Strict")
    );
    let page = get(&router, base, &[("cookie", cookie)]).await;
    assert_eq!(page.status(), StatusCode::OK);
}

/// Checks that a request can authenticate with a bearer token instead of a cookie. API clients and
/// authenticating proxies do this.
#[tokio::test(start_paused = true)]
async fn accepts_bearer_token_with_each_request() {
    // The wall clock follows the paused Tokio clock only while that is ahead of the system clock.
    tokio::time::advance(std::time::Duration::from_hours(1)).await;
    let fixture = Fixture::new().await;
    let router = routes::below("/tools/dapr", routes::with_login(fixture.console));
    let get_with_token = async |path, token| get(&router, path, &[("authorization", token)]).await;
    for _ in 0..2 {
        let page = text(get_with_token("/tools/dapr/apps", "Bearer t").await).await;
        assert!(page.contains("cart") && !page.contains("bank"), "{page}");
    }
    let requests = fixture.server.take_requests().into_iter();
    let reviews = requests.filter(|request| request.path.ends_with("/tokenreviews"));
    assert_eq!(reviews.count(), 1);
    tokio::time::sleep(std::time::Duration::from_secs(61)).await;
    get_with_token("/tools/dapr/apps", "Bearer t").await;
    let mut requests = fixture.server.take_requests().into_iter();
    assert!(
        requests.any(|request| request.path.ends_with("/tokenreviews")),
        "the token must be reviewed again, because it may have been revoked"
    );
    for (path, token, status) in [
        ("/tools/dapr/apps", "Bearer wrong", StatusCode::UNAUTHORIZED),
        ("/apps", "Bearer t", StatusCode::NOT_FOUND),
        ("/tools/dapr", "Bearer t", StatusCode::PERMANENT_REDIRECT),
    ] {
        assert_eq!(get_with_token(path, token).await.status(), status, "{path}");
    }
}

/// The review of a bearer token expires every minute. A user behind a proxy must not notice this.
#[tokio::test(start_paused = true)]
async fn stream_closes_silently_when_its_bearer_token_needs_a_new_review() {
    // The wall clock follows the paused Tokio clock only while that is ahead of the system clock.
    tokio::time::advance(Duration::from_hours(1)).await;
    let router = routes::with_login(Fixture::new().await.console);
    let headers = [
        ("authorization", "Bearer t"),
        ("accept", "text/event-stream"),
    ];
    let started = tokio::time::Instant::now();
    let events = text(get(&router, "/apps", &headers).await).await;
    assert!(started.elapsed() < Duration::from_mins(2));
    let (_, last_event) = events.rsplit_once("data: ").unwrap();
    assert!(last_event.contains("cart"), "{events}");
}

#[rstest]
#[case(100, true)]
#[case(10_000, false)]
#[tokio::test]
async fn rejects_oversized_sidecar_response(#[case] types: usize, #[case] is_accepted: bool) {
    let server = ApiServer::new();
    let metadata = json!({"actorRuntime": {"activeActors": vec![json!({}); types]}});
    server.react(move |_| Some(Reaction::Respond(200, metadata.clone())));
    let request = PodRequest {
        namespace: "shop".to_owned(),
        pod: "cart".to_owned(),
        address: String::new(),
        endpoint: PodEndpoint::Metadata,
    };
    let pods = Pods::new(server.client(), PodAccess::Proxy);
    let responses: Vec<_> = pods
        .stream(vec![request], Duration::from_mins(1))
        .collect()
        .await;
    assert_eq!(responses[0].text.is_ok(), is_accepted);
}

#[rstest]
#[case::exists("shop", false)]
#[case::mistyped("shpo", true)]
#[case::forbidden("bank", false)]
#[tokio::test]
async fn refuses_a_namespace_that_does_not_exist(#[case] name: &str, #[case] is_refused: bool) {
    let server = ApiServer::new();
    server.put("/api/v1/namespaces", json!({"metadata": {"name": "shop"}}));
    server.react(|request| {
        let forbidden = Reaction::Reject {
            code: 403,
            retry_after: None,
        };
        request.path.ends_with("/bank").then_some(forbidden)
    });
    let result = crate::server::require_namespace(&server.client(), name).await;
    let expected = is_refused.then(|| format!("namespace {name} not found; check --namespace"));
    assert_eq!(result.err().map(|error| error.to_string()), expected);
}
