//! Resource changes, and the events that they produce for each app.

use std::sync::Arc;

use trilby_model::Kind;

use crate::resource::Resource;

/// The state of a resource before and after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The previous version. `None` if the resource was created.
    pub old: Option<Arc<Resource>>,
    /// The current version. `None` if the resource was deleted.
    pub new: Option<Arc<Resource>>,
    /// True if the change is replayed in case the sidecar missed it. The sidecar may already have
    /// the change.
    pub may_be_known: bool,
}

/// The type of a resource change, from the point of view of one app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventType {
    /// The resource was created or became visible to the app.
    Created,
    /// The resource was modified.
    Updated,
    /// The resource was deleted or is no longer visible to the app.
    Deleted,
}

// === impl Change ===

impl Change {
    /// Returns the change from `old` to `new`, or `None` if their content is the same.
    pub(crate) fn between(old: Option<Arc<Resource>>, new: Arc<Resource>) -> Option<Self> {
        let is_same = old.as_ref().is_some_and(|old| old.is_same_as(&new));
        (!is_same).then(|| Self::new(old, Some(new)))
    }

    pub(crate) const fn new(old: Option<Arc<Resource>>, new: Option<Arc<Resource>>) -> Self {
        Self {
            old,
            new,
            may_be_known: false,
        }
    }

    /// Creates the change for a deleted resource.
    pub(crate) const fn deletion(old: Arc<Resource>) -> Self {
        Self::new(Some(old), None)
    }

    /// Creates a replayed change for an existing resource. The sidecar may have the current
    /// version, an older version, or none.
    pub const fn missed(new: Arc<Resource>) -> Self {
        Self {
            old: None,
            new: Some(new),
            may_be_known: true,
        }
    }

    /// Creates a replayed deletion for a sidecar that may still have the resource.
    pub const fn missed_deletion(old: Arc<Resource>) -> Self {
        Self {
            old: Some(old),
            new: None,
            may_be_known: true,
        }
    }

    /// Merges this change with the next change of the same resource.
    ///
    /// A creation and a deletion normally cancel out. If the sidecar may already have the resource,
    /// the deletion is kept.
    pub(crate) fn followed_by(self, next: Self) -> Self {
        let old = if self.may_be_known {
            self.old.or(next.old)
        } else {
            self.old
        };
        Self { old, ..next }
    }

    /// Returns the new version of the resource, or the old version if it was deleted.
    pub fn resource(&self) -> Option<&Resource> {
        self.new.as_deref().or(self.old.as_deref())
    }

    /// Returns the event to send to an app, if any. If the app was added to the resource's scopes,
    /// it receives a creation event. If the app was removed from the scopes, it receives a deletion
    /// event for the old version.
    pub fn for_app(self, app_id: &str) -> Option<(EventType, Arc<Resource>)> {
        let visible = |resource: &Arc<Resource>| resource.is_visible_to(app_id);
        match (self.old.filter(visible), self.new.filter(visible)) {
            (None, None) => None,
            (None, Some(new)) => Some((EventType::Created, new)),
            (Some(_), Some(new)) => Some((EventType::Updated, new)),
            (Some(old), None) => Some((EventType::Deleted, old)),
        }
    }

    /// Returns true if this change makes a sidecar restart its runtime.
    pub fn restarts_sidecars(&self) -> bool {
        let restarts = |resource: &Resource| resource.kind().restarts_sidecars();
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => restarts(new) && !old.is_equivalent_to(new),
            _ => self.resource().is_some_and(restarts),
        }
    }

    /// Returns true if the change can make a sidecar exit, so that one sidecar should try it first.
    ///
    /// A deletion counts only if it restarts the sidecar. The restarted sidecar exits if it needs
    /// the deleted resource.
    pub fn needs_canary(&self) -> bool {
        let loaded = self.new.as_ref().map(|new| new.kind());
        loaded == Some(Kind::Component) || self.restarts_sidecars()
    }

    /// Returns true if a Secret value changed after the last write of the resource.
    pub fn is_rotation(&self) -> bool {
        self.new.as_ref().is_some_and(|new| new.rotated().is_some())
    }

    /// Returns true if the change must be sent as a deletion followed by a creation.
    ///
    /// A kind that restarts sidecars never needs both events, because a restarted sidecar reads the
    /// current state.
    pub(crate) fn is_replacement(&self) -> bool {
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => !new.kind().restarts_sidecars() && old.is_replaced_by(new),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use EventType::{Created, Deleted, Updated};
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::fixtures::component_with;

    #[rstest]
    #[case(None, Some(&[][..]), Some(Created))]
    #[case(None, Some(&["other"][..]), None)]
    #[case(Some(&[][..]), Some(&["app", "other"][..]), Some(Updated))]
    #[case(Some(&[][..]), Some(&["other"][..]), Some(Deleted))]
    #[case(Some(&["other"][..]), Some(&["app"][..]), Some(Created))]
    #[case(Some(&["other"][..]), Some(&["third"][..]), None)]
    #[case(Some(&["app"][..]), None, Some(Deleted))]
    #[case(Some(&["other"][..]), None, None)]
    fn scopes_determine_event_type(
        #[case] old: Option<&[&str]>,
        #[case] new: Option<&[&str]>,
        #[case] expected: Option<EventType>,
    ) {
        let scoped = |scopes| Arc::new(component_with("c", &json!({"scopes": scopes})));
        let old = old.map(scoped);
        let new = new.map(scoped);
        let side = if expected == Some(Deleted) {
            &old
        } else {
            &new
        };
        let expected = expected.map(|event| (event, Arc::clone(side.as_ref().unwrap())));
        assert_eq!(Change::new(old, new).for_app("app"), expected);
    }
}
