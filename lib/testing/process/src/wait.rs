use anyhow::{Result, bail};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The shortest polling interval. The actual interval is a tenth of the time waited so far, limited
/// by this minimum and `MAX_INTERVAL`. Polling slows down over time because many probes are costly:
/// they start a process.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(2);

/// Polls `probe` until it returns a value. `what` describes the awaited condition.
///
/// # Errors
/// Fails immediately if `probe` fails. After `deadline`, returns a timeout error that includes
/// `what`.
pub fn until<T>(
    what: &str,
    deadline: Duration,
    mut probe: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    let start = Instant::now();
    loop {
        if let Some(value) = probe()? {
            return Ok(value);
        }
        if start.elapsed() > deadline {
            bail!(
                "timed out after {} s waiting for: {what}",
                deadline.as_secs()
            );
        }
        sleep((start.elapsed() / 10).clamp(MIN_INTERVAL, MAX_INTERVAL));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_value_from_probe() {
        let mut left = 2;
        let result = until("countdown", Duration::from_secs(5), || {
            left -= 1;
            Ok((left == 0).then_some("ready"))
        });
        assert_eq!(result.unwrap(), "ready");
    }

    #[test]
    fn timeout_error_names_condition() {
        let error = until::<()>("the pod is ready", Duration::ZERO, || Ok(None)).unwrap_err();
        assert_eq!(
            error.to_string(),
            "timed out after 0 s waiting for: the pod is ready"
        );
    }

    #[test]
    fn stops_on_probe_error() {
        let error = until::<()>("x", Duration::from_secs(9), || bail!("broken")).unwrap_err();
        assert_eq!(error.to_string(), "broken");
    }
}
