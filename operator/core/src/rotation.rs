//! Decides whether a changed Secret is a change of a resource that references it.
//!
//! daprd lists its Components and `MCPServer`s every minute, and replaces those whose values differ.
//! The operator does not send these kinds earlier. Tools apply a Secret before its Component, and
//! daprd would exit if it loaded the new password together with the old address.
//!
//! daprd reads a Configuration or an `HTTPEndpoint` only when its runtime starts. For these kinds, a
//! changed value is a *rotation*: a new version of the resource, which restarts sidecars in batches.

use jiff::Timestamp;

use crate::resource::Resource;
use crate::rolling_restart::MAX_ROLLING_RESTART;
use crate::secret_cache::SecretState;
use crate::secrets::{Secret, referenced_keys};

/// A Secret that the operator has just read.
#[derive(Clone, Copy, Debug)]
pub struct SecretRead<'a> {
    /// Name of the Secret.
    pub name: &'a str,
    /// The previous state, or `None` if this operator had not read the Secret yet.
    pub before: Option<&'a SecretState>,
    /// The current data.
    pub after: &'a Secret,
}

impl SecretRead<'_> {
    /// Returns the time of the rotation if running sidecars must restart to get the Secret's values
    /// for `resource`.
    ///
    /// A removed key is not a rotation, because the previous value is more useful than none.
    pub fn rotation(&self, resource: &Resource, now: Timestamp) -> Option<Timestamp> {
        if !resource.kind().restarts_sidecars() {
            return None;
        }
        match self.before {
            Some(SecretState::Found(before)) => self.has_new_value(resource, before).then_some(now),
            Some(SecretState::Missing | SecretState::Forbidden) => Some(now),
            // The previous operator may have exited before it had notified all sidecars.
            None => {
                let written = self.after.written()?.min(now);
                let is_recent = written >= now - MAX_ROLLING_RESTART;
                (is_recent && written > resource.written()?).then_some(written)
            }
        }
    }

    fn has_new_value(&self, resource: &Resource, before: &Secret) -> bool {
        let object = resource.to_value();
        let mut keys = referenced_keys(resource.kind(), &object).into_iter();
        keys.any(|(name, key)| {
            let value = self.after.get(key);
            name == self.name && value.is_some() && value != before.get(key)
        })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;
    use trilby_model::Kind;

    use super::*;

    /// A new operator reads a Secret at second 1000.
    #[rstest]
    #[case::recent(100, 900, Some(900))]
    #[case::delivered_long_ago(100, 300, None)]
    #[case::older_than_the_resource(950, 900, None)]
    #[case::applied_together(900, 900, None)]
    #[case::operator_clock_is_behind(100, 1100, Some(1000))]
    fn first_read_is_a_rotation_only_after_a_recent_write(
        #[case] resource_written: i64,
        #[case] secret_written: i64,
        #[case] expected: Option<i64>,
    ) {
        let at = |second| Timestamp::from_second(second).unwrap();
        let endpoint = json!({
            "metadata": {"name": "e", "namespace": "n", "creationTimestamp": at(resource_written)},
            "spec": {"headers": [{"name": "a", "secretKeyRef": {"name": "s"}}]},
        });
        let endpoint = Resource::new(Kind::HttpEndpoint, endpoint).unwrap();
        let read = SecretRead {
            name: "s",
            before: None,
            after: &Secret::default().written_at(Some(at(secret_written))),
        };
        assert_eq!(read.rotation(&endpoint, at(1000)), expected.map(at));
    }
}
