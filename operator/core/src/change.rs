//! A change of a resource, and what an app is told of it.

use std::sync::Arc;

use crate::resource::Resource;

/// A resource before and after.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// What it was; none if it is new.
    pub old: Option<Arc<Resource>>,
    /// What it is; none if it was deleted.
    pub new: Option<Arc<Resource>>,
    /// Whether it is told of only because the sidecar may have missed it.
    pub may_be_known: bool,
}

/// What happened to a resource, as an app sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventType {
    /// It is new to the app.
    Created,
    /// It differs from what the app knew.
    Updated,
    /// It is there for the app no longer.
    Deleted,
}

// === impl Change ===

impl Change {
    /// What sidecars have to hear of a new state; none if it is the old one.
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

    /// That a resource is gone.
    pub(crate) const fn deletion(old: Arc<Resource>) -> Self {
        Self::new(Some(old), None)
    }

    /// That a resource is there, for a sidecar that may have it as it is, as it was, or not at all.
    pub const fn missed(new: Arc<Resource>) -> Self {
        Self {
            old: None,
            new: Some(new),
            may_be_known: true,
        }
    }

    /// That a resource is gone, for a sidecar that may still have it.
    pub const fn missed_deletion(old: Arc<Resource>) -> Self {
        Self {
            old: Some(old),
            new: None,
            may_be_known: true,
        }
    }

    /// This and the next change of the resource as one. What a sidecar may know does not go unsaid when it
    /// is deleted, as a resource does that came and went.
    pub(crate) fn followed_by(self, next: Self) -> Self {
        let old = self.old.or(next.old.filter(|_| self.may_be_known));
        Self { old, ..next }
    }

    /// The resource, whichever side knows it.
    pub fn resource(&self) -> Option<&Resource> {
        self.new.as_deref().or(self.old.as_deref())
    }

    /// What an app is told: entering its scope is a creation, leaving it a deletion of what was there.
    pub fn for_app(self, app_id: &str) -> Option<(EventType, Arc<Resource>)> {
        let visible = |resource: &Arc<Resource>| resource.is_visible_to(app_id);
        match (self.old.filter(visible), self.new.filter(visible)) {
            (None, None) => None,
            (None, Some(new)) => Some((EventType::Created, new)),
            (Some(_), Some(new)) => Some((EventType::Updated, new)),
            (Some(old), None) => Some((EventType::Deleted, old)),
        }
    }

    /// Whether a sidecar that hears of it starts its runtime anew.
    pub fn restarts_sidecars(&self) -> bool {
        let restarts = |it: &Resource| it.kind().restarts_sidecars();
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => restarts(new) && !old.works_like(new),
            _ => self.resource().is_some_and(restarts),
        }
    }

    /// Whether sidecars must hear that the old object is gone before they hear of the new one. Those
    /// that start anew read what is there, and do so once.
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
    fn scopes_decide_what_an_app_is_told(
        #[case] old: Option<&[&str]>,
        #[case] new: Option<&[&str]>,
        #[case] expected: Option<EventType>,
    ) {
        let scoped = |scopes| Arc::new(component_with("c", &json!({"scopes": scopes})));
        let (old, new) = (old.map(scoped), new.map(scoped));
        let side = if expected == Some(Deleted) {
            &old
        } else {
            &new
        };
        let expected = expected.map(|it| (it, Arc::clone(side.as_ref().unwrap())));
        assert_eq!(Change::new(old, new).for_app("app"), expected);
    }
}
