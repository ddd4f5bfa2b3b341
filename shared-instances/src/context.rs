//! What all instances depend on.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use trilby_identity::TrustAnchors;
use trilby_k8s::Events;
use trilby_model::shared::MODE;
use trilby_runtime::{Backoff, chain};
use trilby_shared_instances_core::{Peers, Plan};
use trilby_sidecar::{EnvironmentError, SidecarConfig};

const RESOLV_CONF: &str = "/etc/resolv.conf";
/// This in our own container means that tokens are mounted in this cluster.
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// What the environment says about instances.
#[derive(Clone, Debug)]
pub struct Environment {
    /// What shapes daprd, as the injector has it.
    pub(crate) sidecars: SidecarConfig,
    /// Image of the proxy.
    pub(crate) proxy_image: String,
    /// Whether daprd shows a token of its account to sentry.
    pub(crate) identity_token: bool,
    /// Who may connect to instances beside the pods that use them; none for no policies.
    pub(crate) peers: Option<Peers>,
}

/// What all instances depend on.
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) environment: Environment,
    pub(crate) anchors: TrustAnchors,
    pub(crate) events: Events,
}

// === impl Environment ===

impl Environment {
    /// Reads the variables that `env` looks up. `scheduler` says whether daprd is told of it.
    ///
    /// # Errors
    /// A variable is missing, or its value can't be read.
    pub fn read(
        env: &dyn Fn(&str) -> Option<String>,
        scheduler: bool,
    ) -> Result<Self, EnvironmentError> {
        const PROXY: &str = "SHARED_PROXY_IMAGE";
        let resolv_conf = fs::read_to_string(RESOLV_CONF).unwrap_or_default();
        let (sidecars, warnings) = SidecarConfig::read(env, &resolv_conf, scheduler)?;
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let proxy_image = env(PROXY).filter(|image| !image.is_empty());
        Ok(Self {
            sidecars,
            proxy_image: proxy_image.ok_or(EnvironmentError::Missing(PROXY))?,
            identity_token: Path::new(TOKEN).exists(),
            peers: peers(env)?,
        })
    }

    /// The same, of this process.
    pub(crate) fn own(scheduler: bool) -> Result<Self, EnvironmentError> {
        Self::read(&|name| env::var(name).ok(), scheduler)
    }

    /// How the pods of workloads get their daprd where neither they nor their namespace say.
    pub(crate) fn mode(&self) -> Option<String> {
        self.sidecars.defaults.get(MODE).map(str::to_owned)
    }
}

fn peers(env: &dyn Fn(&str) -> Option<String>) -> Result<Option<Peers>, EnvironmentError> {
    const NAME: &str = "NETWORK_POLICY_PEERS";
    let json = env(NAME).filter(|json| !json.is_empty());
    let peers = json.map(|json| {
        serde_json::from_str(&json).map_err(|_| EnvironmentError::Invalid {
            name: NAME,
            value: json,
            expected: "a JSON object of callers and monitoring, each a list of NetworkPolicyPeers",
        })
    });
    peers.transpose()
}

// === impl Context ===

impl Context {
    pub(crate) fn new(
        client: Client,
        environment: Environment,
        anchors: TrustAnchors,
        version: (u32, u32),
    ) -> Self {
        Self {
            events: Events::new(client.clone(), "trilby.dev/shared-instances"),
            environment: Environment {
                sidecars: environment.sidecars.fit_to(version),
                ..environment
            },
            client,
            anchors,
        }
    }

    /// Whether the accounts of all bound workloads may read any Secret of the namespace. In doubt
    /// they may not.
    pub(crate) async fn may_read_secrets(&self, plan: &Plan) -> bool {
        for account in plan.accounts() {
            if !self.may(&plan.namespace, account).await {
                return false;
            }
        }
        !plan.accounts().is_empty()
    }

    async fn may(&self, namespace: &str, account: &str) -> bool {
        self.ask(namespace, account).await.unwrap_or_else(|error| {
            let error = chain(&error);
            tracing::warn!(
                error,
                namespace,
                account,
                "cannot tell whether an account may read Secrets; assuming that it may not"
            );
            false
        })
    }

    async fn ask(&self, namespace: &str, account: &str) -> Result<bool, kube::Error> {
        let review = SubjectAccessReview {
            spec: SubjectAccessReviewSpec {
                user: Some(format!("system:serviceaccount:{namespace}:{account}")),
                groups: Some(groups(namespace)),
                resource_attributes: Some(ResourceAttributes {
                    namespace: Some(namespace.to_owned()),
                    verb: Some("get".to_owned()),
                    resource: Some("secrets".to_owned()),
                    ..ResourceAttributes::default()
                }),
                ..SubjectAccessReviewSpec::default()
            },
            ..SubjectAccessReview::default()
        };
        let api: Api<SubjectAccessReview> = Api::all(self.client.clone());
        let answered = api.create(&PostParams::default(), &review).await?;
        Ok(answered.status.is_some_and(|status| status.allowed))
    }
}

/// The groups that every account of a namespace is in.
fn groups(namespace: &str) -> Vec<String> {
    vec![
        "system:serviceaccounts".to_owned(),
        format!("system:serviceaccounts:{namespace}"),
        "system:authenticated".to_owned(),
    ]
}

/// Version of the API server: major, minor. Asks until it answers.
pub(crate) async fn version(client: &Client) -> (u32, u32) {
    let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF);
    loop {
        match client.apiserver_version().await {
            Ok(info) => return (number(&info.major), number(&info.minor)),
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(error, "cannot read the version of the API server; retrying");
            }
        }
        backoff.wait().await;
    }
}

/// Some append a sign to the minor part.
fn number(text: &str) -> u32 {
    let digits: String = text.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().unwrap_or_default()
}
