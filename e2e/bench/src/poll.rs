//! Polls for conditions, such as a process becoming healthy.

use std::time::Duration;

use anyhow::Result;
use trilby_test_http::{Http, local_url};
use trilby_test_process::Wait;

/// Maximum time to wait for a condition. It is longer than any startup on a busy host.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// Calls `probe` every `interval` until `probe` returns true. Fails if `probe` returns an error or
/// [`DEADLINE`] passes. The timeout error uses `condition` to describe the expected state.
pub(crate) async fn until(
    condition: &str,
    interval: Duration,
    mut probe: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let wait = Wait::new(condition, DEADLINE).every(interval);
    let probe = async || Ok(probe().await?.then_some(()));
    wait.finish_last_probe().poll(probe).await
}

/// Returns true if `/healthz` on this loopback port responds with status 200.
pub(crate) async fn is_healthy(port: u16) -> bool {
    let url = local_url(port, "/healthz");
    let response = Http::with_timeout(DEADLINE).send("GET", &url, "").await;
    response.is_ok_and(|response| response.status == 200)
}
