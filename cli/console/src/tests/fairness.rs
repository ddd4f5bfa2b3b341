//! Tests that one caller cannot starve others of sessions, API server calls or memory.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use axum::extract::ConnectInfo;
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::*;

const ANN: (&str, &str) = ("authorization", "Bearer t");

/// Logs in and returns the session cookie as a browser sends it.
async fn session_cookie(router: &Router, token: &str) -> String {
    let response = log_in(router, token).await;
    let cookie = response.headers()[header::SET_COOKIE].to_str().unwrap();
    cookie.split(';').next().unwrap().to_owned()
}

#[rstest]
#[case::one_account(1)]
#[case::many_accounts(2000)]
#[tokio::test(start_paused = true)]
async fn a_flood_of_logins_evicts_only_its_own_sessions(#[case] accounts: usize) {
    let router = routes::with_login(Fixture::new().await.console);
    let victim = session_cookie(&router, "t").await;
    let oldest = session_cookie(&router, "system:serviceaccount:evil:0").await;
    tokio::time::advance(Duration::from_mins(10)).await;
    for login in 0..1100 {
        let token = format!("system:serviceaccount:evil:{}", login % accounts);
        session_cookie(&router, &token).await;
    }
    for (cookie, status) in [(victim, StatusCode::OK), (oldest, StatusCode::UNAUTHORIZED)] {
        let response = get(&router, "/", &[("cookie", &cookie)]).await;
        assert_eq!(response.status(), status);
    }
}

fn count_requests(server: &ApiServer, path: &str) -> usize {
    let requests = server.take_requests().into_iter();
    requests
        .filter(|request| request.path.contains(path))
        .count()
}

/// Sends a request in the background, and lets it run until it has to wait.
async fn start_request(router: &Router, request: Request<Body>) {
    let response = router.clone().oneshot(request);
    spawn(async move { drop(response.await) });
    tokio::task::yield_now().await;
}

fn bearer_request(path: &str, token: &str) -> Request<Body> {
    let request = Request::get(path).header("authorization", format!("Bearer {token}"));
    request.body(Body::empty()).unwrap()
}

/// Adds eight pods to the app `cart`. With eight pods, one page can read up to 32 MiB of pod
/// responses.
async fn add_pods(fixture: &Fixture) {
    for pod in 0..8 {
        let metadata = json!({"name": format!("cart-{pod}"), "labels": {"dapr.io/app-id": "cart"}});
        let spec = json!({"containers": [{"name": "daprd"}]});
        let pod = json!({"metadata": metadata, "spec": spec, "status": {"phase": "Running"}});
        fixture.server.put("/api/v1/namespaces/shop/pods", pod);
    }
    let pods_are_known = async {
        while fixture.cluster.with(|state| state.facts.pods().count()) < 8 {
            fixture.cluster.changes().changed().await.unwrap();
        }
    };
    let deadline = Duration::from_mins(1);
    timeout(deadline, pods_are_known).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn concurrent_sessions_of_a_user_share_one_permission_lookup() {
    let fixture = Fixture::new().await;
    let router = routes::with_login(fixture.console);
    let open_page = async || {
        let cookie = session_cookie(&router, "t").await;
        get(&router, "/", &[("cookie", &cookie)]).await.status()
    };
    open_page().await;
    let one_lookup = count_requests(&fixture.server, ACCESS_REVIEWS);
    sleep(Duration::from_mins(2)).await;
    let statuses = join_all((0..20).map(|_| open_page())).await;
    assert_eq!(statuses, [StatusCode::OK; 20]);
    assert_eq!(count_requests(&fixture.server, ACCESS_REVIEWS), one_lookup);
}

#[tokio::test(start_paused = true)]
async fn service_accounts_of_a_namespace_run_one_permission_lookup_at_a_time() {
    let fixture = Fixture::new().await;
    fixture.server.react(|request| {
        let user = request.body["spec"]["user"].as_str().unwrap_or_default();
        let is_hostile = user.contains("evil");
        is_hostile
            .then_some(Reaction::Silence)
            .or_else(|| review(request))
    });
    let router = routes::with_login(fixture.console);
    for account in 0..20 {
        let token = format!("system:serviceaccount:evil:{account}");
        start_request(&router, bearer_request("/", &token)).await;
    }
    sleep(Duration::from_secs(1)).await;
    let first_round = trilby_console_core::Permission::all().count();
    assert_eq!(count_requests(&fixture.server, ACCESS_REVIEWS), first_round);
    assert_eq!(get(&router, "/", &[ANN]).await.status(), StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn tenant_queries_pods_for_one_large_page_at_a_time() {
    let fixture = Fixture::new().await;
    add_pods(&fixture).await;
    fixture
        .server
        .react(|request| review(request).or(Some(Reaction::Silence)));
    let router = routes::with_login(fixture.console.clone());
    let path = "/apps/shop/cart/workflows";
    get(&router, "/", &[ANN]).await;
    for _ in 0..300 {
        start_request(&router, bearer_request(path, "t")).await;
    }
    sleep(Duration::from_secs(1)).await;
    assert_eq!(count_requests(&fixture.server, "/proxy"), 8);
    let status = async |path| get(&router, path, &[ANN]).await.status();
    assert_eq!(status(path).await, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(status("/apps").await, StatusCode::OK);
    let other_tenant = routes::local(fixture.console);
    assert_eq!(get(&other_tenant, path, &[]).await.status(), StatusCode::OK);
}

#[tokio::test(start_paused = true)]
async fn unread_pages_count_against_their_tenant() {
    let fixture = Fixture::new().await;
    add_pods(&fixture).await;
    let log = format!("2026-01-01T00:00:00Z {}\n", "x".repeat(4000)).repeat(60);
    fixture
        .server
        .react(move |request| review(request).or(Some(Reaction::Text(log.clone()))));
    let router = routes::with_login(fixture.console.clone());
    let path = "/apps/shop/cart/logs";
    let mut unread = Vec::new();
    for _ in 0..10 {
        unread.push(get(&router, path, &[ANN]).await);
    }
    assert_eq!(unread[0].status(), StatusCode::OK);
    assert_eq!(unread[9].status(), StatusCode::TOO_MANY_REQUESTS);
    let stream = get(&router, path, &[ANN, ("accept", "text/event-stream")]).await;
    assert_eq!(text(stream).await.len(), 0);
    let other_tenant = routes::local(fixture.console);
    assert_eq!(get(&other_tenant, path, &[]).await.status(), StatusCode::OK);
    text(unread.remove(0)).await;
    assert_eq!(get(&router, path, &[ANN]).await.status(), StatusCode::OK);
}

/// Sets the peer address and the `X-Forwarded-For` header of a request.
fn sent_from(mut request: Request<Body>, peer: &str, forwarded_for: &str) -> Request<Body> {
    let peer = SocketAddr::new(peer.parse().unwrap(), 1);
    request.extensions_mut().insert(ConnectInfo(peer));
    let headers = request.headers_mut();
    headers.insert("x-forwarded-for", forwarded_for.parse().unwrap());
    request
}

#[rstest]
#[case::from_a_pod_with_forged_headers("10.0.0.66", "192.0.2.N")]
#[case::through_the_same_ingress("10.0.0.1", "192.0.2.N, 198.51.100.66")]
#[tokio::test(start_paused = true)]
async fn a_flood_of_invalid_tokens_does_not_block_logins(#[case] peer: &str, #[case] header: &str) {
    let fixture = Fixture::new().await;
    let invalid_reviews = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&invalid_reviews);
    fixture.server.react(move |request| {
        if request.body["spec"]["token"] != "invalid" {
            return review(request);
        }
        counter.fetch_add(1, Relaxed);
        Some(Reaction::Delay(Duration::from_secs(1)))
    });
    let router = routes::with_login(fixture.console);
    for number in 0..250 {
        let header = header.replace('N', &number.to_string());
        start_request(
            &router,
            sent_from(bearer_request("/", "invalid"), peer, &header),
        )
        .await;
    }
    let honest = sent_from(bearer_request("/", "t"), "10.0.0.1", "198.51.100.1");
    assert_eq!(
        router.oneshot(honest).await.unwrap().status(),
        StatusCode::OK
    );
    let served_first = invalid_reviews.load(Relaxed);
    assert!(served_first <= 32, "{served_first}");
}
