//! One caller cannot take sessions, API server calls or memory from the others.

use super::*;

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
