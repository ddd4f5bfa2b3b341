//! Polls for conditions, such as a process becoming healthy.

use std::{net::Ipv4Addr, time::Duration};

use anyhow::{Result, bail};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep},
};

/// Maximum time to wait for a condition. It is longer than any startup on a busy host.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// Calls `probe` every `interval` until `probe` returns true. Fails if `probe` returns an error or
/// [`DEADLINE`] passes. The timeout error uses `condition` to describe the expected state.
pub(crate) async fn until(
    condition: &str,
    interval: Duration,
    mut probe: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let started_at = Instant::now();
    while !probe().await? {
        if started_at.elapsed() > DEADLINE {
            bail!(
                "timed out after {} s waiting until {condition}",
                DEADLINE.as_secs()
            );
        }
        sleep(interval).await;
    }
    Ok(())
}

/// Returns true if `/healthz` on this localhost port responds with status 200.
pub(crate) async fn is_healthy(port: u16) -> bool {
    let response = get_healthz(port).await;
    response.is_ok_and(|line| line.starts_with(b"HTTP/1.1 200 "))
}

/// Requests `/healthz` and returns the start of the response's status line. Uses a raw socket,
/// because the overhead of an HTTP client would exceed the response time.
async fn get_healthz(port: u16) -> std::io::Result<[u8; 13]> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    let request = "GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    stream.write_all(request.as_bytes()).await?;
    let mut line = [0; 13];
    stream.read_exact(&mut line).await?;
    Ok(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn serve(response: &'static str) -> u16 {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(response.as_bytes()).await.unwrap();
        });
        tasks.detach_all();
        port
    }

    #[tokio::test]
    async fn only_status_200_is_healthy() {
        assert!(is_healthy(serve("HTTP/1.1 200 OK\r\n\r\n").await).await);
        assert!(!is_healthy(serve("HTTP/1.1 503 Not yet\r\n\r\n").await).await);
        assert!(!is_healthy(serve("").await).await);
    }

    #[tokio::test]
    async fn polls_until_true_and_stops_on_error() {
        let mut left = 3;
        let countdown = async || {
            left -= 1;
            Ok(left == 0)
        };
        until("x", Duration::ZERO, countdown).await.unwrap();
        let broken = async || bail!("broken");
        let error = until("x", Duration::ZERO, broken).await.unwrap_err();
        assert_eq!(error.to_string(), "broken");
    }
}
