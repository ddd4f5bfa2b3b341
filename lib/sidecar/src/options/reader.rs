//! Parses and validates annotation values.

use std::{collections::BTreeSet, ops::RangeInclusive};

use trilby_config::{GoDuration, Quantity, truthy};
use trilby_model::{Release, is_known_false};

use crate::{SettingOrigin, Warning, defaults::SettingSources};

/// Reads typed values from annotations and collects a warning for each invalid value.
pub(super) struct Reader<'a> {
    sources: SettingSources<'a>,
    warnings: Vec<Warning>,
    /// The keys looked up so far. `None` unless the reader was created with [`Reader::recording`].
    keys: Option<BTreeSet<String>>,
}

/// Range of valid port numbers. 0 means "none" or "any".
const PORTS: RangeInclusive<i32> = 0..=65535;

/// The release that the chart injects by default.
const ASSUMED_DAPRD: Release = Release::new([1, 18, 12]);

// === impl Reader ===

impl<'a> Reader<'a> {
    pub(super) const fn new(sources: SettingSources<'a>) -> Self {
        Self {
            sources,
            warnings: Vec::new(),
            keys: None,
        }
    }

    /// Creates a reader that also records the key of each annotation that it looks up.
    pub(super) fn recording(sources: SettingSources<'a>) -> Self {
        Self {
            keys: Some(BTreeSet::new()),
            ..Self::new(sources)
        }
    }

    pub(super) fn into_keys(self) -> BTreeSet<String> {
        self.keys.unwrap_or_default()
    }

    pub(super) fn into_warnings(self) -> Vec<Warning> {
        self.warnings
    }

    pub(super) fn warn(&mut self, key: &str, value: &str, problem: &str, remedy: &str) {
        let warning = self.warning(key, value, problem, remedy);
        self.warnings.push(warning);
    }

    fn warning(&self, key: &str, value: &str, problem: &str, remedy: &str) -> Warning {
        match self.sources.find(key).map(|(_, origin)| origin) {
            // The warning omits the value, because the webhook's caller is not authenticated.
            Some(SettingOrigin::Namespace) => Warning::new(format!(
                "{key} on the namespace: the value {problem}; {remedy}"
            )),
            Some(SettingOrigin::Cluster) => {
                let key = format!("{key} in the injector's defaults");
                Warning::annotation(&key, value, problem, remedy)
            }
            _ => Warning::annotation(key, value, problem, remedy),
        }
    }

    pub(super) fn raw(&mut self, key: &str) -> Option<&'a str> {
        if let Some(keys) = &mut self.keys {
            keys.insert(key.to_owned());
        }
        self.sources.find(key).map(|(value, _)| value)
    }

    /// Reads a boolean. An unknown spelling counts as false and produces a warning.
    pub(super) fn flag(&mut self, key: &str, default: bool) -> bool {
        self.optional_flag(key).unwrap_or(default)
    }

    /// Reads a boolean that is true by default, and whose other value is less secure. An unknown
    /// spelling therefore counts as true.
    pub(super) fn safeguard(&mut self, key: &str) -> bool {
        let Some(value) = self.raw(key).filter(|value| !value.trim().is_empty()) else {
            return true;
        };
        let is_off = is_known_false(value);
        if !is_off && !truthy(value) {
            let problem = "is not a boolean and was treated as true";
            self.warn(key, value, problem, "use \"true\" or \"false\"");
        }
        !is_off
    }

    pub(super) fn optional_flag(&mut self, key: &str) -> Option<bool> {
        let value = self.raw(key)?;
        if !truthy(value) && !is_known_false(value) {
            self.warn(
                key,
                value,
                "is not a boolean and was treated as false",
                "use \"true\" or \"false\"",
            );
        }
        Some(truthy(value))
    }

    /// Reads an integer. Returns `default` if the annotation is missing or invalid.
    pub(super) fn integer<N: TryFrom<i64>>(&mut self, key: &str, default: N) -> N {
        self.optional_integer(key).unwrap_or(default)
    }

    pub(super) fn optional_integer<N: TryFrom<i64>>(&mut self, key: &str) -> Option<N> {
        let value = self.raw(key)?;
        let number = value
            .parse()
            .ok()
            .and_then(|number: i64| N::try_from(number).ok());
        if number.is_none() {
            let remedy = "use an integer without a unit, or remove the annotation";
            self.warn(
                key,
                value,
                "is not an integer or is out of range, and was ignored",
                remedy,
            );
        }
        number
    }

    /// Reads a port number. An out-of-range port produces a warning but is still returned. It is
    /// rejected later, at the point of use.
    pub(super) fn port(&mut self, key: &str, default: i32) -> i32 {
        let port = self.integer(key, default);
        if !PORTS.contains(&port) {
            self.warn(
                key,
                &port.to_string(),
                "is not a valid port",
                "use a number from 0 to 65535",
            );
        }
        port
    }

    /// Reads a string. Returns `default` if the annotation is missing. An empty annotation yields
    /// an empty string.
    pub(super) fn text(&mut self, key: &str, default: &str) -> String {
        self.raw(key).unwrap_or(default).to_owned()
    }

    pub(super) fn optional_text(&mut self, key: &str) -> Option<String> {
        self.raw(key).map(str::to_owned)
    }

    /// Reads an address and strips surrounding quotes and whitespace.
    pub(super) fn optional_address(&mut self, key: &str) -> Option<String> {
        self.raw(key)
            .map(|value| value.trim_matches(['"', '\'']).trim().to_owned())
    }

    /// Reads a Go duration and returns it as written. See [`Self::keep_invalid`] for invalid
    /// values.
    pub(super) fn optional_duration(&mut self, key: &str) -> Option<String> {
        let value = self.raw(key)?;
        let is_duration = value.parse::<GoDuration>().is_ok();
        let is_used = is_duration
            || self.keep_invalid(
                key,
                value,
                "a valid duration",
                "use a value such as \"30s\"",
            );
        is_used.then(|| value.to_owned())
    }

    /// Reads a duration for a daprd flag that older releases lack. `since` is the first release
    /// that has the flag. If the release `daprd` is older, the value is dropped with a warning. An
    /// image without a version, such as one that is pinned by digest, counts as [`ASSUMED_DAPRD`].
    pub(super) fn duration_since(
        &mut self,
        key: &str,
        since: Release,
        daprd: Option<Release>,
    ) -> Option<String> {
        let value = self.optional_duration(key)?;
        if daprd.unwrap_or(ASSUMED_DAPRD) >= since {
            return Some(value);
        }
        let problem = format!(
            "was ignored: it requires daprd {since} or later, but the sidecar's image tag does not \
             name such a version"
        );
        self.warn(
            key,
            &value,
            &problem,
            "use a newer image, or remove the annotation",
        );
        None
    }

    /// Reads a size such as `4Mi` and returns it as written, or an empty string if it is not set.
    /// See [`Self::keep_invalid`] for invalid values.
    pub(super) fn size(&mut self, key: &str) -> String {
        let value = self.raw(key).unwrap_or_default();
        let is_size = value.is_empty() || value.parse::<Quantity>().is_ok();
        if is_size || self.keep_invalid(key, value, "a valid size", "use a value such as \"4Mi\"") {
            return value.to_owned();
        }
        String::new()
    }

    /// Reads a string that must be one of the `known` values, compared case-insensitively. See
    /// [`Self::keep_invalid`] for other values.
    pub(super) fn choice(&mut self, key: &str, default: &str, known: &[&str]) -> String {
        let value = self.text(key, default);
        if !known.contains(&value.to_ascii_lowercase().as_str()) {
            let named: Vec<_> = known
                .iter()
                .copied()
                .filter(|known| !known.is_empty())
                .collect();
            let remedy = format!("use one of {}", named.join(", "));
            if !self.keep_invalid(key, &value, "supported by daprd", &remedy) {
                return default.to_owned();
            }
        }
        value
    }

    /// Warns about an invalid value that would prevent daprd from starting. Returns true if the
    /// value should be passed to daprd anyway.
    ///
    /// An invalid value on the pod is passed to daprd, as in Dapr's injector. An invalid namespace
    /// or cluster default is ignored, because it would break every new pod.
    fn keep_invalid(&mut self, key: &str, value: &str, expected: &str, remedy: &str) -> bool {
        if matches!(self.sources.find(key), Some((_, SettingOrigin::Pod))) {
            let problem = format!("is not {expected}, so the sidecar will fail to start");
            let warning = self.warning(key, value, &problem, remedy);
            self.warnings.push(warning.fatal());
            return true;
        }
        let problem = format!("is not {expected} and was ignored");
        self.warn(key, value, &problem, remedy);
        false
    }
}
