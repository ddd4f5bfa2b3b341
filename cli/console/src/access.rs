//! What somebody may see, as the API server says: it is asked, and nobody is impersonated.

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
use tokio::time::{Instant, timeout};
use trilby_console_core::{Permission, Rights};
use trilby_runtime::chain;

use crate::error::Unavailable;
use crate::limits::FairLimiter;
use crate::sessions::{Session, sha256};
use crate::tenant::Tenant;

/// How long the result of a lookup is used.
const CACHE_TTL: Duration = Duration::from_mins(1);
const REVIEW_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of concurrent lookups. Each tenant can run one of them.
const MAX_LOOKUPS: usize = 4;
/// Maximum number of concurrent `SubjectAccessReview` requests of one lookup.
const AT_ONCE: usize = 25;

/// Looks up and caches the rights of users.
pub(crate) struct Authorizer {
    client: Client,
    lookups: FairLimiter<Tenant>,
    /// Rights and the time of their lookup, by [`cache_key`].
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

    /// Returns the rights of the session's user in `namespaces`, at most [`CACHE_TTL`] old.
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

/// Waits up to [`REVIEW_TIMEOUT`] for reviews of this kind, and logs a failure.
pub(crate) async fn await_review<T>(
    kind: &str,
    review: impl Future<Output = Result<T, Error>>,
) -> Result<T, Unavailable> {
    let error = match timeout(REVIEW_TIMEOUT, review).await {
        Ok(Ok(result)) => return Ok(result),
        Ok(Err(error)) => chain(&error),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(kind, error, "failed to create review");
    Err(Unavailable::ReviewFailed)
}

/// Covers all attributes of the user, because an authorizer can base its decision on any of them.
fn cache_key(user: &UserInfo) -> String {
    sha256(&format!("{user:?}"))
}

/// Somebody's rights in these namespaces. Most may see everything or little, so a review without a
/// namespace comes first.
async fn rights(
    client: &Client,
    user: &UserInfo,
    namespaces: BTreeSet<String>,
) -> Result<Rights, Error> {
    let all = Permission::all().map(|it| (String::new(), it));
    let everywhere = allowed(client, user, all.collect()).await?.into_iter();
    let everywhere: BTreeSet<Permission> = everywhere.map(|it| it.1).collect();
    let missing = Permission::all().filter(|it| !everywhere.contains(it));
    let missing: Vec<Permission> = missing.collect();
    let mut some = BTreeMap::<_, BTreeSet<_>>::new();
    if !missing.is_empty() {
        let pods = namespaces.into_iter().map(|it| (it, Permission::Pods));
        let seen = allowed(client, user, pods.collect()).await?;
        let within = |name: &String| missing.iter().map(|it| (name.clone(), *it)).collect();
        let others: Vec<Vec<_>> = seen.iter().map(|(name, _)| within(name)).collect();
        let others = allowed(client, user, others.concat()).await?;
        for (namespace, permission) in seen.into_iter().chain(others) {
            some.entry(namespace).or_default().insert(permission);
        }
    }
    Ok(Rights {
        everywhere,
        namespaces: some,
    })
}

/// Those of the requests that are answered with yes. An empty namespace stands for all.
async fn allowed(
    client: &Client,
    user: &UserInfo,
    requests: Vec<(String, Permission)>,
) -> Result<Vec<(String, Permission)>, Error> {
    let reviews = Api::all(client.clone());
    let answers = requests.into_iter().map(async |(namespace, permission)| {
        let review = review(user, &namespace, permission);
        let answer = reviews.create(&PostParams::default(), &review).await?;
        let is_allowed = answer.status.is_some_and(|it| it.allowed);
        Ok::<_, Error>(is_allowed.then_some((namespace, permission)))
    });
    let answers = stream::iter(answers).buffer_unordered(AT_ONCE);
    let answers: Vec<_> = answers.try_collect().await?;
    Ok(answers.into_iter().flatten().collect())
}

fn review(user: &UserInfo, namespace: &str, permission: Permission) -> SubjectAccessReview {
    let attributes = permission.attributes().map(|it| Some(it.to_owned()));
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
