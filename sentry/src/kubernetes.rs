//! The Kubernetes validator and sentry's other Kubernetes-only tasks. The validator authenticates
//! service account tokens with the API server.

mod pods;
mod reachable;
mod retry;
mod wait;

use std::{net::IpAddr, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, ensure};
use futures::{FutureExt as _, future::try_join};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use kube::{Api, Client, api::PostParams};
use tokio::time::timeout;
use trilby_config::name::is_subdomain;
use trilby_crds::configuration::Configuration;
use trilby_identity_core::{SpiffeId, TrustDomain};
use trilby_net::{Quota, SourceAddress};
use trilby_sentry_core::validator::{
    Grant, SigningCaller,
    kubernetes::{
        self, ControlPlane, LEGACY_AUDIENCE, PodIdentity, ServiceAccount, TrustDomainSource,
    },
};

use retry::with_retries;

pub use pods::{Namespaces, Pods};
pub(crate) use pods::{Sidecar, dependent_pod};
pub(crate) use reachable::monitor_api_server;
pub use retry::Unavailable;
pub(crate) use wait::until_ready;

/// Maximum number of concurrent `TokenReview` requests per client address. The limit prevents a
/// flood of requests from one address from delaying other clients. It applies per address because
/// clients are not authenticated yet. All sidecars of a node may share one address.
const MAX_CONCURRENT_REVIEWS: usize = 4;

/// Maximum time that a request waits for a free `TokenReview` slot for its client address.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(30);

/// Authenticates callers by sending their service account token to the API server. Results are not
/// cached, because a token becomes invalid when its pod is deleted.
#[derive(Clone)]
pub struct Kubernetes {
    client: Client,
    reviews: Quota<SourceAddress>,
    pods: Arc<Pods>,
    own: ControlPlane,
    audiences: Vec<String>,
}

/// A caller's pod, and the trust domain that its Configuration sets.
struct Workload {
    pod: PodIdentity,
    configured: Result<TrustDomain>,
}

// === impl Kubernetes ===

impl Kubernetes {
    /// Creates a validator that accepts tokens for the audience `sentry` or the legacy audience.
    pub fn new(client: Client, pods: Arc<Pods>, own: ControlPlane, sentry: &SpiffeId) -> Self {
        Self {
            client,
            reviews: Quota::new(MAX_CONCURRENT_REVIEWS),
            pods,
            own,
            audiences: vec![LEGACY_AUDIENCE.to_owned(), sentry.to_string()],
        }
    }

    /// Authenticates a caller that connects from `source`. Returns the certificate attributes that
    /// the caller is granted.
    ///
    /// # Errors
    /// Fails if the request or token is invalid, the claimed identity does not match the pod, or
    /// the API server keeps failing. The last error has [`Unavailable`] in its chain.
    pub async fn validate(
        &self,
        caller: &SigningCaller<'_>,
        token: &str,
        source: IpAddr,
    ) -> Result<Grant> {
        caller.check()?;
        let name = kubernetes::pod_name(token, &self.audiences, trilby_runtime::now())?;
        let permit = timeout(REVIEW_TIMEOUT, self.reviews.take(source.into())).await;
        let busy = "token review failed: too many concurrent requests from this address";
        let permit = permit.map_err(|_| Unavailable(busy.to_owned()))?;
        // daprd allows three seconds for the call, so the requests to the API server must overlap. The
        // result for the claimed namespace is used only if the review confirms it.
        let claimed = ServiceAccount {
            namespace: caller.namespace.to_owned(),
            name: String::new(),
            pod_uid: None,
        };
        let early = self.workload(&claimed, &name).map(Ok);
        let (account, early) = try_join(self.review(token), early).await?;
        drop(permit);
        tracing::debug!(
            namespace = account.namespace,
            pod = name,
            account = account.name,
            app_id = caller.app_id,
            "authenticated token"
        );
        let is_confirmed = account.namespace == claimed.namespace;
        let Workload { pod, configured } = match early {
            Ok(found) if is_confirmed && found.pod.matches_token(&account) => found,
            _ => self.workload(&account, &name).await?,
        };
        let trust_domain = match kubernetes::authorize(caller, &account, &pod, &self.own)? {
            TrustDomainSource::Known(trust_domain) => trust_domain,
            TrustDomainSource::Configuration(name) => configured.inspect_err(|_| {
                let namespace = caller.namespace;
                tracing::warn!(namespace, name, "failed to read the app's Configuration");
            })?,
        };
        Ok(pod.grant(trust_domain))
    }

    async fn workload(&self, account: &ServiceAccount, name: &str) -> Result<Workload> {
        let failed = "failed to get pod of identity";
        // The namespace may be unauthenticated, and goes into the URL path unescaped.
        ensure!(is_subdomain(&account.namespace), failed);
        let pod = self.pods.find(account, name).await;
        let pod = pod.context(failed)?.context(failed)?;
        let configured = match (&pod.control_plane, &pod.configuration) {
            (None, Some(name)) => self.configured_trust_domain(&pod.namespace, name).await,
            _ => Ok(kubernetes::configured_trust_domain("")?),
        };
        Ok(Workload { pod, configured })
    }

    async fn review(&self, token: &str) -> Result<ServiceAccount> {
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: Some(token.to_owned()),
                audiences: Some(self.audiences.clone()),
            },
            ..TokenReview::default()
        };
        let reviews = Api::<TokenReview>::all(self.client.clone());
        let params = PostParams::default();
        let reviewed = with_retries(|| reviews.create(&params, &review)).await;
        let status = reviewed
            .context("token review failed")?
            .status
            .unwrap_or_default();
        Ok(kubernetes::service_account(&status)?)
    }

    /// Reads the trust domain from an app's Configuration. The result is not cached, because few
    /// apps set a trust domain and a change must take effect immediately.
    async fn configured_trust_domain(&self, namespace: &str, name: &str) -> Result<TrustDomain> {
        // The name comes from an untrusted pod annotation and goes into the URL path unescaped.
        let failed = "failed to get configuration";
        ensure!(is_subdomain(name), failed);
        let configurations = Api::<Configuration>::namespaced(self.client.clone(), namespace);
        let found = with_retries(|| configurations.get_opt(name)).await;
        let found = found.context(failed)?.context(failed)?;
        let access = found.spec.and_then(|spec| spec.access_control);
        let name = access
            .and_then(|access| access.trust_domain)
            .unwrap_or_default();
        Ok(kubernetes::configured_trust_domain(&name)?)
    }
}
