//! Polls for a condition, with a deadline.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Error, Result, anyhow};

/// The limits of the default interval, which is a tenth of the time waited so far. Polling slows
/// down over time because many probes are costly: they start a process.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(2);

/// A wait for a condition. Each method that waits runs its probe at least once, and fails with the
/// description of the condition when the timeout has passed.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Wait<'a> {
    condition: &'a str,
    timeout: Duration,
    interval: Option<Duration>,
    cancels_probe: bool,
}

/// Like [`Wait::until`], with the default interval.
pub fn until<T>(
    condition: &str,
    timeout: Duration,
    probe: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    Wait::new(condition, timeout).until(probe)
}

impl<'a> Wait<'a> {
    /// Creates a wait. `condition` describes the awaited state, such as "the pod is ready".
    pub const fn new(condition: &'a str, timeout: Duration) -> Self {
        Self {
            condition,
            timeout,
            interval: None,
            cancels_probe: true,
        }
    }

    /// Sets a fixed pause between two probes. The default grows from 100 ms to 2 s.
    pub const fn every(mut self, interval: Duration) -> Self {
        self.interval = Some(interval);
        self
    }

    /// Blocks until `probe` returns a value. Fails immediately if `probe` fails.
    pub fn until<T>(self, mut probe: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        let start = Instant::now();
        loop {
            if let Some(value) = probe()? {
                return Ok(value);
            }
            thread::sleep(self.pause(start.elapsed())?);
        }
    }

    /// Returns the pause before the next probe, or the error if there is no time left.
    fn pause(self, elapsed: Duration) -> Result<Duration> {
        if elapsed > self.timeout {
            return Err(self.timed_out());
        }
        let default = (elapsed / 10).clamp(MIN_INTERVAL, MAX_INTERVAL);
        Ok(self.interval.unwrap_or(default))
    }

    fn timed_out(self) -> Error {
        let seconds = self.timeout.as_secs();
        anyhow!(
            "timed out after {seconds} s waiting for: {}",
            self.condition
        )
    }
}

/// The asynchronous waits use Tokio's clock, so they also work while that clock is paused.
impl Wait<'_> {
    /// Lets a probe finish if the timeout passes while it runs. By default, the probe is canceled.
    /// The probe must then have its own deadline.
    pub const fn finish_last_probe(mut self) -> Self {
        self.cancels_probe = false;
        self
    }

    /// Like [`Self::until`], but does not block the thread.
    pub async fn poll<T>(self, mut probe: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
        let start = tokio::time::Instant::now();
        let polling = async {
            loop {
                if let Some(value) = probe().await? {
                    return Ok(value);
                }
                tokio::time::sleep(self.pause(start.elapsed())?).await;
            }
        };
        tokio::select! {
            biased;
            result = polling => result,
            () = tokio::time::sleep(self.timeout), if self.cancels_probe => Err(self.timed_out()),
        }
    }

    /// Waits until `probe` returns a value.
    pub async fn find<T>(self, mut probe: impl AsyncFnMut() -> Option<T>) -> Result<T> {
        self.poll(async || Ok(probe().await)).await
    }

    /// Waits until `probe` returns true.
    pub async fn holds(self, mut probe: impl AsyncFnMut() -> bool) -> Result<()> {
        self.poll(async || Ok(probe().await.then_some(()))).await
    }

    /// Repeats `call` until it succeeds. The cause of a timeout error is the last error of `call`.
    pub async fn retry<T, E: Into<Error>>(
        self,
        mut call: impl AsyncFnMut() -> Result<T, E>,
    ) -> Result<T> {
        let mut last = None;
        let probe = async || Ok(call().await.map_err(|error| last = Some(error.into())).ok());
        let result = self.poll(probe).await;
        result.map_err(|timeout| match last {
            Some(cause) => cause.context(timeout),
            None => timeout,
        })
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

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

    mod asynchronous {
        use tokio::time::sleep;

        use super::*;

        const WAIT: Wait<'_> = Wait::new("x", Duration::from_secs(5));

        #[tokio::test(start_paused = true)]
        async fn polls_until_true_and_stops_on_error() {
            let mut left = 3;
            let countdown = async || {
                left -= 1;
                left == 0
            };
            WAIT.holds(countdown).await.unwrap();
            assert_eq!(left, 0);
            let error = WAIT.poll::<()>(async || bail!("broken")).await.unwrap_err();
            assert_eq!(error.to_string(), "broken");
        }

        #[tokio::test(start_paused = true)]
        async fn cancels_a_slow_probe_unless_it_may_finish() {
            let slow = async || {
                sleep(Duration::from_secs(6)).await;
                true
            };
            WAIT.holds(slow).await.unwrap_err();
            WAIT.finish_last_probe().holds(slow).await.unwrap();
            let never = WAIT.finish_last_probe().holds(async || false);
            never.await.unwrap_err();
        }

        #[tokio::test(start_paused = true)]
        async fn retry_reports_the_last_error() {
            let refused = async || -> Result<()> { bail!("refused") };
            let error = WAIT.retry(refused).await.unwrap_err();
            assert_eq!(
                format!("{error:#}"),
                "timed out after 5 s waiting for: x: refused"
            );
        }
    }
}
