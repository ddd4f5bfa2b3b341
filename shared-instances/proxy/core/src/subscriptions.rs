//! Tracks the subscriptions to configuration stores that pods have made over HTTP.
//!
//! daprd posts each update to the app, and names the subscription only in the body (Dapr:
//! `pkg/api/http/http.go`). A subscription that another replica has passed on has a new ID in daprd,
//! while the pod still knows it by its first ID.

use std::{collections::HashMap, net::IpAddr};

/// A pod's subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The ID by which the pod knows the subscription.
    pub id: String,
    /// Path and query of the request that has created the subscription.
    pub request: String,
    /// Source address of that request.
    pub subscriber: IpAddr,
    /// True once `subscriber` has been the address of one of the app's pods. A mesh or a NAT hides
    /// that address.
    pub is_pod: bool,
    /// True if the pod's relay moves the subscription to another replica, so this replica must not.
    pub is_resumed: bool,
}

/// The subscriptions in one daprd, by daprd's ID.
#[derive(Debug, Default)]
pub struct Subscriptions(HashMap<String, Subscription>);

/// Returns the path that cancels the subscription with this ID, given the request that has created it.
pub fn cancellation(request: &str, id: &str) -> String {
    let path = request.split('?').next().unwrap_or_default();
    let store = path.trim_end_matches('/').trim_end_matches("subscribe");
    format!("{store}{id}/unsubscribe")
}

// === impl Subscriptions ===

impl Subscriptions {
    /// Adds a subscription that daprd has accepted.
    pub fn insert(&mut self, daprd_id: String, subscription: Subscription) {
        self.0.insert(daprd_id, subscription);
    }

    /// Returns the subscription that an update names.
    pub fn get(&self, daprd_id: &str) -> Option<&Subscription> {
        self.0.get(daprd_id)
    }

    /// Removes the subscription that its pod knows as `id`. Returns it with its ID in daprd.
    pub fn remove(&mut self, id: &str) -> Option<(String, Subscription)> {
        self.0.extract_if(|_, known| known.id == id).next()
    }

    /// Returns all subscriptions with their IDs in daprd.
    pub fn all(&self) -> Vec<(String, Subscription)> {
        self.0.clone().into_iter().collect()
    }

    /// Removes and returns the subscriptions of pods that no longer exist. A sidecar's subscriptions
    /// end with its pod too.
    pub fn remove_orphans(
        &mut self,
        is_listed: impl Fn(IpAddr) -> bool,
    ) -> Vec<(String, Subscription)> {
        let is_orphan = |_: &String, subscription: &mut Subscription| {
            let exists = is_listed(subscription.subscriber);
            subscription.is_pod |= exists;
            subscription.is_pod && !exists
        };
        self.0.extract_if(is_orphan).collect()
    }
}
