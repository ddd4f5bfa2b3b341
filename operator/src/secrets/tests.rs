use rstest::rstest;
use serde_json::json;
use tokio::time::sleep;
use trilby_fake_kube::{ApiServer, Reaction, Request};
use trilby_model::Kind;

use super::*;

const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
const MINUTE: Duration = Duration::from_mins(1);

/// Stores a Secret whose key has the given base64-encoded value.
fn put(server: &ApiServer, name: &str, value: &str) {
    server.put(
        SECRETS,
        json!({"metadata": {"name": name, "uid": name}, "data": {"key": value}}),
    );
}

fn secret(value: &str) -> Secret {
    Secret::new([("key".to_owned(), value.into())].into()).with_uid("redis")
}

/// Returns the paths of the requests for single Secrets since the last call.
fn reads(server: &ApiServer) -> Vec<String> {
    let paths = server
        .take_requests()
        .into_iter()
        .map(|request| request.path);
    paths.filter(|path| path.contains("/secrets/")).collect()
}

fn reject(code: u16) -> Reaction {
    Reaction::Reject {
        code,
        retry_after: None,
    }
}

fn component() -> Resource {
    let entry = json!({"name": "password", "secretKeyRef": {"name": "redis", "key": "key"}});
    let metadata = json!({"name": "c", "namespace": "shop"});
    let component = json!({"metadata": metadata, "spec": {"metadata": [entry]}});
    Resource::new(Kind::Component, component).unwrap()
}

/// Runs `test` against a cache for one Component that references the Secret `redis`.
async fn with_cache(server: &ApiServer, test: impl AsyncFnOnce(&Secrets)) {
    put(server, "redis", "b2xk");
    put(server, "unrelated", "b2xk");
    let stores = Stores::default();
    stores.of(Kind::Component).apply(component());
    let secrets = Secrets::new(server.client(), None);
    let testing = async {
        sleep(MINUTE / 6).await;
        test(&secrets).await;
    };
    tokio::select! {
        () = Box::pin(secrets.follow(&stores)) => unreachable!("the cache never stops"),
        () = testing => {}
    }
}

#[tokio::test(start_paused = true)]
async fn reads_a_secret_only_when_it_changes() {
    let server = ApiServer::new();
    with_cache(&server, async |secrets| {
        for request in server.take_requests() {
            let is_metadata = request.media_type.contains("as=PartialObjectMetadata");
            assert!(
                is_metadata || request.path.ends_with("/redis"),
                "{request:?}"
            );
        }
        for _ in 0..60 {
            assert_eq!(
                secrets.read(&component(), "redis").await.unwrap(),
                Some(secret("old"))
            );
            put(&server, "unrelated", "bmV3");
            server.compact();
            sleep(MINUTE).await;
        }
        assert_eq!(reads(&server), [""; 0]);
        put(&server, "redis", "bmV3");
        sleep(MINUTE).await;
        assert_eq!(
            secrets.read(&component(), "redis").await.unwrap(),
            Some(secret("new"))
        );
        assert_eq!(reads(&server).len(), 1);
        server.delete(&format!("{SECRETS}/redis"));
        sleep(MINUTE).await;
        assert_eq!(secrets.read(&component(), "redis").await.unwrap(), None);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn waits_for_the_new_version_of_a_changed_secret() {
    let server = ApiServer::new();
    with_cache(&server, async |secrets| {
        server.react(|_| Some(Reaction::Delay(Duration::from_secs(1))));
        put(&server, "redis", "bmV3");
        sleep(Duration::from_millis(100)).await;
        assert_eq!(
            secrets.read(&component(), "redis").await.unwrap(),
            Some(secret("new"))
        );
    })
    .await;
}

/// The Secret changes just before the outage, so the cache keeps trying to read it.
#[rstest]
#[case::hangs(|| Reaction::Silence)]
#[case::forbids(|| reject(403))]
#[case::throttles(|| reject(429))]
#[case::fails(|| reject(500))]
#[tokio::test(start_paused = true)]
async fn serves_the_last_value_while_the_api_server(#[case] reaction: fn() -> Reaction) {
    let server = ApiServer::new();
    with_cache(&server, async |secrets| {
        server.react(move |_| Some(reaction()));
        put(&server, "redis", "bmV3");
        sleep(MINUTE / 10).await;
        for _ in 0..9 {
            let read = timeout(Duration::ZERO, secrets.read(&component(), "redis")).await;
            assert_eq!(read.unwrap().unwrap(), Some(secret("old")));
            sleep(MINUTE / 10).await;
        }
        server.react(|_| None);
        sleep(MINUTE).await;
        assert_eq!(
            secrets.read(&component(), "redis").await.unwrap(),
            Some(secret("new"))
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn finds_a_rotated_secret_without_permission_to_watch() {
    let server = ApiServer::new();
    let is_list = |request: &Request| request.path == "/api/v1/secrets";
    server.react(move |request| is_list(request).then(|| reject(403)));
    with_cache(&server, async |secrets| {
        put(&server, "redis", "bmV3");
        sleep(2 * MINUTE).await;
        assert_eq!(
            secrets.read(&component(), "redis").await.unwrap(),
            Some(secret("new"))
        );
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn name_cannot_reach_another_path() {
    let server = ApiServer::new();
    with_cache(&server, async |secrets| {
        reads(&server);
        let read = secrets.read(&component(), "../../bank/secrets/x").await;
        assert_eq!(read.unwrap(), None);
        assert_eq!(reads(&server), [""; 0]);
    })
    .await;
}
