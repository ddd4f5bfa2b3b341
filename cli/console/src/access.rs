//! Looks up a user's permissions with `SubjectAccessReview` requests. The console never
//! impersonates users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::authentication::v1::UserInfo;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client, Error};
use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_console_core::{Permission, Rights};

use crate::error::Unavailable;
use crate::limits::FairLimiter;
use crate::reviews::await_review;
use crate::sessions::{Session, sha256};
use crate::tenant::Tenant;

/// Time for which the result of a lookup is cached.
const CACHE_TTL: Duration = Duration::from_mins(1);
/// Maximum number of concurrent permission lookups. Each tenant can run only one lookup at a time.
const MAX_LOOKUPS: usize = 4;
/// Maximum number of concurrent `SubjectAccessReview` requests of one lookup.
const REVIEW_CONCURRENCY: usize = 25;

/// Looks up and caches the rights of users.
pub(crate) struct Authorizer {
    client: Client,
    lookups: FairLimiter<Tenant>,
    /// The cached rights of each user and the time when they were looked up, keyed by
    /// [`cache_key`].
    cache: Mutex<BTreeMap<String, (Instant, Arc<Rights>)>>,
}

impl Authorizer {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            lookups: FairLimiter::new(MAX_LOOKUPS, 1),
            cache: Mutex::default(),
        }
    }

    /// Returns the rights of the session's user in `namespaces`. The result may have been cached
    /// for up to [`CACHE_TTL`].
    pub(crate) async fn rights(
        &self,
        session: &Session,
        namespaces: impl FnOnce() -> BTreeSet<String>,
    ) -> Result<Arc<Rights>, Unavailable> {
        let key = cache_key(&session.user);
        if let Some(rights) = self.cached(&key) {
            return Ok(rights);
        }
        let _permit = self.lookups.acquire(session.tenant.clone(), 1).await?;
        // A concurrent request of the same user may have completed the lookup.
        if let Some(rights) = self.cached(&key) {
            return Ok(rights);
        }
        let lookup = rights(&self.client, &session.user, namespaces());
        let rights = Arc::new(await_review("SubjectAccessReview", lookup).await?);
        let mut cache = self.cache.lock();
        cache.retain(|_, (since, _)| since.elapsed() < CACHE_TTL);
        cache.insert(key, (Instant::now(), Arc::clone(&rights)));
        Ok(rights)
    }

    fn cached(&self, key: &str) -> Option<Arc<Rights>> {
        let (since, rights) = self.cache.lock().get(key).cloned()?;
        (since.elapsed() < CACHE_TTL).then_some(rights)
    }
}

/// Returns the cache key of a user. The key includes all attributes of the user, because any
/// attribute can affect an authorization decision.
fn cache_key(user: &UserInfo) -> String {
    sha256(&format!("{user:?}"))
}

/// Looks up the rights of `user`, cluster-wide and in `namespaces`.
///
/// Cluster-wide permissions are reviewed first, because most users can see either everything or
/// only a few namespaces.
async fn rights(
    client: &Client,
    user: &UserInfo,
    namespaces: BTreeSet<String>,
) -> Result<Rights, Error> {
    let all = Permission::all().map(|permission| (String::new(), permission));
    let everywhere = allowed(client, user, all.collect()).await?.into_iter();
    let everywhere: BTreeSet<Permission> = everywhere.map(|(_, permission)| permission).collect();
    let missing = Permission::all().filter(|permission| !everywhere.contains(permission));
    let missing: Vec<Permission> = missing.collect();
    let mut by_namespace = BTreeMap::<_, BTreeSet<_>>::new();
    if !missing.is_empty() {
        let pods = namespaces
            .into_iter()
            .map(|namespace| (namespace, Permission::Pods));
        let visible = allowed(client, user, pods.collect()).await?;
        let within = |name: &String| {
            missing
                .iter()
                .map(|permission| (name.clone(), *permission))
                .collect()
        };
        let others: Vec<Vec<_>> = visible.iter().map(|(name, _)| within(name)).collect();
        let others = allowed(client, user, others.concat()).await?;
        for (namespace, permission) in visible.into_iter().chain(others) {
            by_namespace
                .entry(namespace)
                .or_default()
                .insert(permission);
        }
    }
    Ok(Rights {
        everywhere,
        namespaces: by_namespace,
    })
}

/// Returns the `requests` that the API server allows for `user`. An empty namespace means all
/// namespaces.
async fn allowed(
    client: &Client,
    user: &UserInfo,
    requests: Vec<(String, Permission)>,
) -> Result<Vec<(String, Permission)>, Error> {
    let reviews = Api::all(client.clone());
    let responses = requests.into_iter().map(async |(namespace, permission)| {
        let review = review(user, &namespace, permission);
        let response = reviews.create(&PostParams::default(), &review).await?;
        let is_allowed = response.status.is_some_and(|status| status.allowed);
        Ok::<_, Error>(is_allowed.then_some((namespace, permission)))
    });
    let responses = stream::iter(responses).buffer_unordered(REVIEW_CONCURRENCY);
    let responses: Vec<_> = responses.try_collect().await?;
    Ok(responses.into_iter().flatten().collect())
}

fn review(user: &UserInfo, namespace: &str, permission: Permission) -> SubjectAccessReview {
    let attributes = permission.attributes().map(|value| Some(value.to_owned()));
    let [verb, group, resource, subresource] = attributes;
    let attributes = ResourceAttributes {
        namespace: Some(namespace.to_owned()),
        verb,
        group,
        resource,
        subresource,
        ..ResourceAttributes::default()
    };
    let spec = SubjectAccessReviewSpec {
        user: user.username.clone(),
        groups: user.groups.clone(),
        uid: user.uid.clone(),
        extra: user.extra.clone(),
        resource_attributes: Some(attributes),
        ..SubjectAccessReviewSpec::default()
    };
    SubjectAccessReview {
        spec,
        ..SubjectAccessReview::default()
    }
}
