//! The flags of `trilby console`.

use std::path::PathBuf;

use clap::Args;

/// The flags of `trilby console`.
#[derive(Debug, Args)]
pub struct Flags {
    /// Context of the kubeconfig instead of the current one
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Instead of $KUBECONFIG and ~/.kube/config
    #[arg(long, value_name = "PATH")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Only the apps and resources of one namespace, for those who may not see more
    #[arg(short, long)]
    pub(crate) namespace: Option<String>,
    /// Port of the pages on this machine; 0 for any that is free
    #[arg(short, long, default_value_t = 8080)]
    pub(crate) port: u16,
    /// How pages call the cluster, instead of the name of its context
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Don't open a browser
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// As a service of the cluster: asks sidecars directly, and has /healthz at port 8081 and metrics at 9090
    #[arg(long)]
    pub(crate) in_cluster: bool,
    /// Certificate for port 8443, where people log in with a token and see what Kubernetes lets them see
    #[arg(long, value_name = "PATH", requires = "tls_key")]
    pub(crate) tls_certificate: Option<PathBuf>,
    /// Its key
    #[arg(long, value_name = "PATH", requires = "tls_certificate")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Serve the pages only on port 8443, which requires a login, and not on loopback
    #[arg(long, requires = "tls_certificate", conflicts_with = "port")]
    pub(crate) login_only: bool,
    /// Path of an ingress at which the pages of port 8443 are
    #[arg(long, value_name = "PATH", default_value = "/")]
    pub(crate) base_path: String,
    /// Send a report every minute to the console of another cluster, at the https:// URL where people log in
    #[arg(long, value_name = "URL", requires = "report_credentials", value_parser = https_url)]
    pub(crate) report_to: Option<String>,
    /// Folder with the file `token` for those reports, and `ca.crt` if that console has a private CA
    #[arg(long, value_name = "PATH", requires = "report_to")]
    pub(crate) report_credentials: Option<PathBuf>,
    /// Folder with a file for each cluster that may report to this console, with its token
    #[arg(long, value_name = "PATH", requires = "tls_certificate")]
    pub(crate) accept_reports: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Single sign-on")]
    pub(crate) oidc: OidcFlags,
}

#[derive(Debug, Args)]
pub(crate) struct OidcFlags {
    /// An OIDC provider at which people log in for port 8443
    #[arg(long = "oidc-issuer-url", value_name = "URL", value_parser = https_url,
          requires_all = ["tls_certificate", "client_id", "redirect_url", "credentials"])]
    pub(crate) issuer: Option<String>,
    /// What the console is registered as there
    #[arg(long = "oidc-client-id", value_name = "ID", requires = "issuer")]
    pub(crate) client_id: Option<String>,
    /// The URL of the first page as browsers know it, followed by oidc-callback
    #[arg(long = "oidc-redirect-url", value_name = "URL", requires = "issuer", value_parser = https_url)]
    pub(crate) redirect_url: Option<String>,
    /// Folder with the file `client-secret`, and `ca.crt` if the provider has a private CA
    #[arg(long = "oidc-credentials", value_name = "PATH", requires = "issuer")]
    pub(crate) credentials: Option<PathBuf>,
    /// What the provider is asked for
    #[arg(long = "oidc-scopes", default_value = "openid email")]
    pub(crate) scopes: String,
    /// The claim with the name of the user
    #[arg(
        long = "oidc-username-claim",
        value_name = "CLAIM",
        default_value = "email"
    )]
    pub(crate) username_claim: String,
    /// The claim with their groups
    #[arg(
        long = "oidc-groups-claim",
        value_name = "CLAIM",
        default_value = "groups"
    )]
    pub(crate) groups_claim: String,
    /// What stands before those names in role bindings
    #[arg(long = "oidc-prefix", default_value = "oidc:")]
    pub(crate) prefix: String,
}

fn https_url(text: &str) -> Result<String, &'static str> {
    let url = text.parse::<http::Uri>();
    let is_https = url.is_ok_and(|it| it.scheme_str() == Some("https"));
    is_https
        .then(|| text.to_owned())
        .ok_or("must be an https:// URL, since a token is sent to it")
}
