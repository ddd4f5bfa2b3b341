//! Tests reading the mTLS setting and listing service accounts.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use rstest::rstest;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use trilby_injector::mtls;
use trilby_test_process::Wait;

use crate::common::{Call, kubernetes};

#[rstest]
#[case::off(Some(json!({"spec": {"mtls": {"enabled": false}}})), false)]
#[case::on(Some(json!({"spec": {"mtls": {"enabled": true}}})), true)]
#[case::unset(Some(json!({"spec": {"mtls": null}})), true)]
#[case::empty(Some(json!({})), true)]
#[case::unreadable(Some(json!({"spec": 5})), true)]
#[case::missing(None, true)]
#[tokio::test]
async fn reads_mtls(#[case] configuration: Option<Value>, #[case] expected: bool) {
    let api = kubernetes(move |call: Call| {
        let path = "/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations/daprsystem";
        assert_eq!(call.line, format!("GET {path}"));
        configuration.clone()
    });
    assert_eq!(*mtls::read(&api, "dapr-system").await.borrow(), expected);
}

#[tokio::test(start_paused = true)]
async fn polls_mtls_and_keeps_value_after_failed_read() {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = count.clone();
    // Watch requests fail, so only polling can detect the change.
    let api = kubernetes(move |call: Call| {
        if is_watch(&call) {
            return None;
        }
        match counted.fetch_add(1, Ordering::Relaxed) {
            0 => Some(json!({})),
            1 => Some(json!({"spec": {"mtls": {"enabled": false}}})),
            _ => Some(json!("broken")),
        }
    });
    let enabled = mtls::read(&api, "ns").await;
    let mut seen = enabled.subscribe();
    let stopping = CancellationToken::new();
    assert!(*seen.borrow());
    let follow = mtls::follow(api, "ns".into(), enabled, stopping.clone());
    let observe = async {
        assert!(!*seen.wait_for(|on| !on).await.unwrap());
        let wait = Wait::new("the fourth request", std::time::Duration::from_hours(1));
        let has_asked = async || count.load(Ordering::Relaxed) >= 4;
        wait.holds(has_asked).await.unwrap();
        assert!(!*seen.borrow());
        stopping.cancel();
    };
    let (followed, ()) = tokio::join!(follow, observe);
    followed.unwrap();
}

/// Checks that the watch detects a change of the mTLS setting before the next poll. Polling alone
/// is too slow, because users may create pods as soon as `helm upgrade` returns.
#[tokio::test(start_paused = true)]
async fn watch_detects_mtls_change_without_waiting_for_poll() {
    let reads = AtomicUsize::new(0);
    let api = kubernetes(move |call: Call| {
        let enabled = !is_watch(&call) && reads.fetch_add(1, Ordering::Relaxed) == 0;
        let configuration =
            json!({"metadata": {"name": "daprsystem"}, "spec": {"mtls": {"enabled": enabled}}});
        let list = json!({"metadata": {"resourceVersion": "1"}, "items": [configuration]});
        Some(if is_watch(&call) { list } else { configuration })
    });
    let enabled = mtls::read(&api, "ns").await;
    let mut seen = enabled.subscribe();
    let stopping = CancellationToken::new();
    let start = tokio::time::Instant::now();
    let follow = mtls::follow(api, "ns".into(), enabled, stopping.clone());
    let observe = async {
        seen.wait_for(|on| !on).await.unwrap();
        stopping.cancel();
    };
    tokio::join!(follow, observe).0.unwrap();
    assert_eq!(start.elapsed(), std::time::Duration::ZERO);
}

/// Returns true if the call is a list or watch of the Configuration, rather than a get.
fn is_watch(call: &Call) -> bool {
    call.line
        .contains("fieldSelector=metadata.name%3Ddaprsystem")
}

#[tokio::test]
async fn lists_service_accounts_by_page() {
    let api = kubernetes(|call: Call| {
        let account = |name: &str| json!({"metadata": {"namespace": "ns", "name": name, "uid": format!("uid-{name}")}});
        match call.line.as_str() {
            "GET /api/v1/serviceaccounts?&limit=500" => {
                Some(json!({"metadata": {"continue": "more"}, "items": [account("a")]}))
            }
            "GET /api/v1/serviceaccounts?&limit=500&continue=more" => {
                Some(json!({"metadata": {}, "items": [account("b")]}))
            }
            _ => None,
        }
    });
    let accounts = api.service_accounts().await.unwrap();
    let uids: Vec<_> = accounts
        .iter()
        .map(|account| account.uid.as_str())
        .collect();
    assert_eq!(uids, ["uid-a", "uid-b"]);
}

#[tokio::test]
async fn accepts_list_with_null_items() {
    let api = kubernetes(|_| Some(json!({"kind": "ServiceAccountList", "items": null})));
    assert!(api.service_accounts().await.unwrap().is_empty());
}
