//! Configuration and clients that are used to reconcile all shared instances.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use serde::de::DeserializeOwned;
use trilby_identity::TrustAnchors;
use trilby_k8s::{ConfigMapData, Events, is_forbidden};
use trilby_runtime::{Backoff, chain};
use trilby_shared_instances_core::{Gateway, Peers, Plan};
use trilby_sidecar::{EnvironmentError, SidecarConfig};

use crate::error::{ReconcileError, failed};

const RESOLV_CONF: &str = "/etc/resolv.conf";
/// Path of the service account token. If this file exists in the controller's own container, the
/// controller assumes that the cluster mounts such tokens in pods.
const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Settings for shared instances, read from the controller's environment.
#[derive(Clone, Debug)]
pub struct Environment {
    /// The daprd settings. They come from the same environment variables that the injector reads.
    pub(crate) sidecars: SidecarConfig,
    /// True if daprd authenticates to sentry with a service account token.
    pub(crate) identity_token: bool,
    /// Additional clients that may connect to a shared instance. The app's pods that use the
    /// instance may always connect. If `None`, no network policies are created.
    pub(crate) peers: Option<Peers>,
    /// The Gateway that exposes apps with API keys, if one is configured.
    pub(crate) gateway: Option<Gateway>,
}

/// Configuration and clients that all reconciliations share.
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) environment: Environment,
    pub(crate) anchors: TrustAnchors,
    pub(crate) events: Events,
    /// The images of the current sidecar rollout. `None` if sidecar rollouts are disabled.
    pub(crate) rollout_images: Option<ConfigMapData>,
}

// === impl Environment ===

impl Environment {
    /// Reads the settings from environment variables, using `env` to look up each variable. If
    /// `scheduler` is true, daprd is configured with the scheduler's address.
    ///
    /// # Errors
    /// Returns an error if a required variable is missing or a value is invalid.
    pub fn read(
        env: &dyn Fn(&str) -> Option<String>,
        scheduler: bool,
    ) -> Result<Self, EnvironmentError> {
        let resolv_conf = fs::read_to_string(RESOLV_CONF).unwrap_or_else(|error| {
            tracing::debug!(file = RESOLV_CONF, %error, "failed to read the cluster domain");
            String::new()
        });
        let (sidecars, warnings) = SidecarConfig::read(env, &resolv_conf, scheduler)?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        if sidecars.proxy_image.is_empty() {
            return Err(EnvironmentError::Missing("SHARED_PROXY_IMAGE"));
        }
        Ok(Self {
            sidecars,
            identity_token: Path::new(TOKEN_PATH).exists(),
            peers: json_variable(
                env,
                "NETWORK_POLICY_PEERS",
                "a JSON object with the keys callers and monitoring, each a list of NetworkPolicyPeers",
            )?,
            gateway: json_variable(
                env,
                "API_KEY_GATEWAY",
                "a JSON object with the keys name, namespace, sectionName, hostname and port",
            )?,
        })
    }

    /// Reads the settings from the environment variables of this process.
    pub(crate) fn from_process_env(scheduler: bool) -> Result<Self, EnvironmentError> {
        Self::read(&|name| env::var(name).ok(), scheduler)
    }
}

/// Parses a variable that holds JSON. Returns `None` if the variable is unset or empty.
fn json_variable<T: DeserializeOwned>(
    env: &dyn Fn(&str) -> Option<String>,
    name: &'static str,
    expected: &'static str,
) -> Result<Option<T>, EnvironmentError> {
    let parse = |value: String| {
        serde_json::from_str(&value).map_err(|_| EnvironmentError::Invalid {
            name,
            value,
            expected,
        })
    };
    env(name)
        .filter(|json| !json.is_empty())
        .map(parse)
        .transpose()
}

// === impl Context ===

impl Context {
    pub(crate) fn new(client: Client, environment: Environment, anchors: TrustAnchors) -> Self {
        Self {
            events: Events::new(client.clone(), "trilby.dev/shared-instances"),
            environment,
            client,
            anchors,
            rollout_images: None,
        }
    }

    /// Returns the verbs with which the service accounts of all workloads that use the instance may
    /// read all Secrets in the namespace. Returns none if no workload uses the instance.
    ///
    /// # Errors
    /// Fails if the API server cannot answer. Assuming a denial would take the Secrets away from a
    /// running instance. If this controller may not ask, the result is empty.
    pub(crate) async fn secret_verbs(
        &self,
        plan: &Plan,
    ) -> Result<&'static [&'static str], ReconcileError> {
        Ok(if !self.may_read_secrets(plan, "get").await? {
            &[]
        } else if self.may_read_secrets(plan, "list").await? {
            &["get", "list"]
        } else {
            &["get"]
        })
    }

    async fn may_read_secrets(&self, plan: &Plan, verb: &str) -> Result<bool, ReconcileError> {
        for account in plan.accounts() {
            match self
                .review_secret_access(&plan.namespace, account, verb)
                .await
            {
                Ok(true) => {}
                Ok(false) => {
                    tracing::debug!(
                        account,
                        verb,
                        "withheld access to Secrets, because a service account lacks it"
                    );
                    return Ok(false);
                }
                Err(error) if is_forbidden(&error) => {
                    tracing::warn!(
                        error = chain(&error),
                        account,
                        "failed to check whether service account may read Secrets; assuming it may not"
                    );
                    return Ok(false);
                }
                Err(error) => return Err(failed("review the access to Secrets", error)),
            }
        }
        Ok(!plan.accounts().is_empty())
    }

    async fn review_secret_access(
        &self,
        namespace: &str,
        account: &str,
        verb: &str,
    ) -> Result<bool, kube::Error> {
        let review = SubjectAccessReview {
            spec: SubjectAccessReviewSpec {
                user: Some(format!("system:serviceaccount:{namespace}:{account}")),
                groups: Some(groups(namespace)),
                resource_attributes: Some(ResourceAttributes {
                    namespace: Some(namespace.to_owned()),
                    verb: Some(verb.to_owned()),
                    resource: Some("secrets".to_owned()),
                    ..ResourceAttributes::default()
                }),
                ..SubjectAccessReviewSpec::default()
            },
            ..SubjectAccessReview::default()
        };
        let api: Api<SubjectAccessReview> = Api::all(self.client.clone());
        let response = api.create(&PostParams::default(), &review).await?;
        Ok(response.status.is_some_and(|status| status.allowed))
    }
}

/// Returns the groups that every service account in the namespace belongs to.
fn groups(namespace: &str) -> Vec<String> {
    vec![
        "system:serviceaccounts".to_owned(),
        format!("system:serviceaccounts:{namespace}"),
        "system:authenticated".to_owned(),
    ]
}

/// Returns the major and minor version of the API server. Retries until the request succeeds.
pub(crate) async fn version(client: &Client) -> (u32, u32) {
    let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
    loop {
        match client.apiserver_version().await {
            Ok(info) => return (number(&info.major), number(&info.minor)),
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(error, "failed to read the API server version; retrying");
            }
        }
        backoff.wait().await;
    }
}

/// Parses the leading digits of a version number. Some distributions append `+` to the minor
/// version.
fn number(text: &str) -> u32 {
    let digits: String = text.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().unwrap_or_default()
}
