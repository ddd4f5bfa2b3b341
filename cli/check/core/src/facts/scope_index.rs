//! Finds the resources that an app loads, without a scan of the app's namespace.

use std::collections::{BTreeMap, BTreeSet};

use trilby_operator_core::resource::Resource;

/// Resources by namespace and app ID. Those without scopes have no app ID, because all apps of their
/// namespace load them.
pub(crate) struct ScopeIndex<'a>(BTreeMap<(&'a str, Option<&'a str>), Vec<&'a Resource>>);

impl<'a> FromIterator<&'a Resource> for ScopeIndex<'a> {
    fn from_iter<I: IntoIterator<Item = &'a Resource>>(resources: I) -> Self {
        let mut index = BTreeMap::<_, Vec<_>>::new();
        for resource in resources {
            let mut apps: BTreeSet<_> = resource.scopes().iter().map(|app| Some(&**app)).collect();
            if apps.is_empty() {
                apps.insert(None);
            }
            for app in apps {
                let visible = index.entry((resource.namespace(), app)).or_default();
                visible.push(resource);
            }
        }
        Self(index)
    }
}

impl<'a> ScopeIndex<'a> {
    /// Returns each resource that an app loads once. Those without scopes come first.
    pub(crate) fn visible_to(
        &self,
        namespace: &'a str,
        app_id: &'a str,
    ) -> impl Iterator<Item = &'a Resource> {
        let lists = [None, Some(app_id)].map(|app| self.0.get(&(namespace, app)));
        lists.into_iter().flatten().flatten().copied()
    }

    /// Returns true if an app loads any of the resources.
    pub(crate) fn has_any_for(&self, namespace: &'a str, app_id: &'a str) -> bool {
        self.visible_to(namespace, app_id).next().is_some()
    }
}
