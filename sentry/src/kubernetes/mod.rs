//! The validator that asks the API server whose token it was given, and what else sentry does in a
//! cluster.

mod expiry;
mod pods;
mod reachable;
mod restart;
mod wait;

use std::{net::IpAddr, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, anyhow, ensure};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use kube::{Api, Client, api::PostParams};
use tokio::time::timeout;
use trilby_config::name::is_subdomain;
use trilby_crds::configuration::Configuration;
use trilby_identity_core::{SpiffeId, TrustDomain};
use trilby_net::{Quota, Source};
use trilby_sentry_core::validator::{
    Grant, SigningCaller,
    kubernetes::{self, ControlPlane, LEGACY_AUDIENCE, ServiceAccount, TrustDomainSource},
};

pub use expiry::TrustAnchorMonitor;
pub(crate) use pods::dependent_pod;
pub use pods::{Namespaces, Pods};
pub(crate) use reachable::follow_api_server;
pub(crate) use wait::until_ready;

/// Tokens that the API server reviews at once for one address, behind which may be the sidecars of
/// a whole node. Anybody may bring any token, and a flood from one address must hold up no other.
const MAX_REVIEWS: usize = 4;

/// How long a caller waits until others of its address had their tokens reviewed.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(30);

/// The validator that asks the API server whose token it was given, anew for each call: a token
/// ends with its pod.
#[derive(Clone)]
pub struct Kubernetes {
    client: Client,
    reviews: Quota<Source>,
    pods: Arc<Pods>,
    own: ControlPlane,
    audiences: Vec<String>,
}

// === impl Kubernetes ===

impl Kubernetes {
    /// A validator for the sentry of this ID.
    pub fn new(client: Client, pods: Arc<Pods>, own: ControlPlane, sentry: &SpiffeId) -> Self {
        Self {
            client,
            reviews: Quota::new(MAX_REVIEWS),
            pods,
            own,
            audiences: vec![LEGACY_AUDIENCE.to_owned(), sentry.to_string()],
        }
    }

    /// What a caller at this address is granted.
    ///
    /// # Errors
    /// Why it gets nothing.
    pub async fn validate(
        &self,
        caller: &SigningCaller<'_>,
        token: &str,
        source: IpAddr,
    ) -> Result<Grant> {
        caller.check()?;
        let name = kubernetes::pod_name(token, &self.audiences, trilby_runtime::now())?;
        let account = self.review(token, source).await?;
        let pod = self.pods.find(&account, &name).await;
        let pod = pod.context("failed to get pod of identity")?;
        let trust_domain = match kubernetes::authorize(caller, &account, &pod, &self.own)? {
            TrustDomainSource::Known(trust_domain) => trust_domain,
            TrustDomainSource::Configuration(name) => {
                self.configured(caller.namespace, &name).await?
            }
        };
        Ok(pod.grant(trust_domain))
    }

    async fn review(&self, token: &str, source: IpAddr) -> Result<ServiceAccount> {
        let share = timeout(REVIEW_TIMEOUT, self.reviews.take(source.into())).await;
        let _share = share
            .ok()
            .context("token review failed: too many tokens from this address at once")?;
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: Some(token.to_owned()),
                audiences: Some(self.audiences.clone()),
            },
            ..TokenReview::default()
        };
        let reviews = Api::<TokenReview>::all(self.client.clone());
        let reviewed = reviews.create(&PostParams::default(), &review).await;
        let reviewed = reviewed.map_err(|error| anyhow!("token review failed: {error}"))?;
        let status = reviewed.status.unwrap_or_default();
        Ok(kubernetes::service_account(&status)?)
    }

    /// Read anew for each call: few apps name a Configuration with a trust domain, and a
    /// change of it must count at once.
    async fn configured(&self, namespace: &str, name: &str) -> Result<TrustDomain> {
        // It goes into a path as it is, and whoever makes pods chooses it.
        ensure!(is_subdomain(name), "failed to get configuration");
        let configurations = Api::<Configuration>::namespaced(self.client.clone(), namespace);
        let found = configurations.get(name).await.map_err(|error| {
            let error = trilby_runtime::chain(&error);
            tracing::warn!(error, "Configuration {namespace}/{name} could not be read");
            anyhow!("failed to get configuration")
        })?;
        let access = found.spec.and_then(|spec| spec.access_control);
        let name = access.and_then(|it| it.trust_domain).unwrap_or_default();
        Ok(kubernetes::configured_trust_domain(&name)?)
    }
}
