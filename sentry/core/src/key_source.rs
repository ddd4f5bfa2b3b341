//! Options of the JWKS validator: the location of the key set, and how long the key set is cached.

use std::{collections::BTreeMap, time::Duration};

use jiff::{Timestamp, fmt::rfc2822};
use trilby_config::{GoDuration, duration::DurationError};

use crate::{Error, Result};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const DEFAULT_REFRESH: Duration = Duration::from_mins(10);

/// Lower limits for the request timeout and the refresh interval. As in Dapr, a value at or below
/// its limit is replaced by the default.
const MIN_TIMEOUT: Duration = Duration::from_millis(1);
const MIN_REFRESH: Duration = Duration::from_secs(1);

/// Maximum time for which a key set is cached, even if the server requests a longer time. The limit
/// ensures that a revoked key is eventually dropped.
const MAX_REFRESH: Duration = Duration::from_hours(24);

/// Options of the JWKS token validator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySource {
    /// Location of the key set: a URL, a file path, or the inline key set itself.
    pub source: String,
    /// CA certificates to trust when fetching the URL, as inline PEM or a file path. These
    /// certificates are used instead of the system's root certificates. If this field is empty, the
    /// system's root certificates are used.
    pub ca_certificate: String,
    /// Minimum time for which a fetched key set is cached.
    pub min_refresh: Duration,
    /// Timeout for fetching the key set.
    pub timeout: Duration,
}

// === impl KeySource ===

impl KeySource {
    /// Parses the validator options, whose keys must be lowercase. Unknown options are ignored.
    ///
    /// # Errors
    /// Fails if `minRefreshInterval` or `requestTimeout` is not a valid duration.
    pub fn read(options: &BTreeMap<String, String>) -> Result<Self> {
        let text = |name: &str| options.get(name).cloned().unwrap_or_default();
        let duration = |name: &'static str, min, default| {
            let found = duration(&text(&name.to_ascii_lowercase()));
            let found = found.map(|found| found.filter(|found| *found > min).unwrap_or(default));
            found.map_err(|error| Error::ValidatorOption(name, error))
        };
        Ok(Self {
            source: text("source"),
            ca_certificate: text("cacertificate"),
            min_refresh: duration("minRefreshInterval", MIN_REFRESH, DEFAULT_REFRESH)?,
            timeout: duration("requestTimeout", MIN_TIMEOUT, DEFAULT_TIMEOUT)?,
        })
    }

    /// Returns true if the source is an HTTP or HTTPS URL.
    pub fn is_url(&self) -> bool {
        let mut schemes = ["https://", "http://"].into_iter();
        schemes.any(|scheme| self.source.starts_with(scheme))
    }

    /// Returns how long to cache a fetched key set. The `Cache-Control` or `Expires` header sets
    /// the time, capped at one day. The result is never less than `min_refresh`.
    pub fn cache_duration(
        &self,
        cache_control: Option<&str>,
        expires: Option<&str>,
        now: Timestamp,
    ) -> Duration {
        let served = cache_control.and_then(max_age);
        let served = served.or_else(|| expires.and_then(|at| until(at, now)));
        let served = served.unwrap_or_default().min(MAX_REFRESH);
        served.max(self.min_refresh)
    }
}

/// Parses a Go duration, or a plain number of seconds. Returns `None` for an empty or negative
/// value.
fn duration(text: &str) -> Result<Option<Duration>, DurationError> {
    if text.is_empty() {
        return Ok(None);
    }
    let seconds = text.parse::<i64>().map(GoDuration::from_secs);
    let duration = text.parse::<GoDuration>();
    let duration = duration.or_else(|error| seconds.map_err(|_| error));
    duration.map(GoDuration::as_std)
}

fn max_age(header: &str) -> Option<Duration> {
    header.split(',').find_map(|directive| {
        let (name, value) = directive.trim().split_once('=')?;
        let seconds = value.trim_matches('"').parse().ok()?;
        name.eq_ignore_ascii_case("max-age")
            .then(|| Duration::from_secs(seconds))
    })
}

fn until(date: &str, now: Timestamp) -> Option<Duration> {
    let at = rfc2822::DateTimeParser::new().parse_timestamp(date).ok()?;
    at.duration_since(now).try_into().ok()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn read(options: &[(&str, &str)]) -> Result<KeySource> {
        let to_owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        KeySource::read(&options.iter().map(to_owned).collect())
    }

    #[rstest]
    #[case::none("", 30_000, 600)]
    #[case::go("2m", 120_000, 120)]
    #[case::seconds("45", 45_000, 45)]
    #[case::below_minimum("1ms", 30_000, 600)]
    #[case::negative("-5m", 30_000, 600)]
    fn reads_durations(#[case] text: &str, #[case] timeout_ms: u64, #[case] refresh: u64) {
        let options = read(&[("requesttimeout", text), ("minrefreshinterval", text)]).unwrap();
        assert_eq!(options.timeout, Duration::from_millis(timeout_ms));
        assert_eq!(options.min_refresh, Duration::from_secs(refresh));
    }

    #[test]
    fn names_invalid_option_and_detects_urls() {
        let error = read(&[("minrefreshinterval", "often")]).unwrap_err();
        assert!(error.to_string().contains("minRefreshInterval"), "{error}");
        let is_url = |source| read(&[("source", source)]).unwrap().is_url();
        let sources = ["https://a/keys", "http://a/keys", "/keys.json", "{}"];
        assert_eq!(sources.map(is_url), [true, true, false, false]);
    }

    #[rstest]
    #[case::neither(None, None, 600)]
    #[case::short(Some("max-age=5"), None, 600)]
    #[case::long(
        Some("public, Max-Age=\"7200\""),
        Some("Thu, 01 Jan 2026 00:00:00 GMT"),
        7200
    )]
    #[case::date(Some("no-cache"), Some("Thu, 01 Jan 2026 01:00:00 GMT"), 3600)]
    #[case::past(None, Some("Thu, 01 Jan 2025 01:00:00 GMT"), 600)]
    #[case::garbage(Some("max-age=x"), Some("tomorrow"), 600)]
    #[case::huge_max_age(Some("max-age=18446744073709551615"), None, 86_400)]
    fn cache_duration_follows_response_headers(
        #[case] cache_control: Option<&str>,
        #[case] expires: Option<&str>,
        #[case] seconds: u64,
    ) {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        let cached_for = read(&[])
            .unwrap()
            .cache_duration(cache_control, expires, now);
        assert_eq!(cached_for, Duration::from_secs(seconds));
    }
}
