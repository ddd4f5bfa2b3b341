//! Command-line flags of `trilby console`.

use std::path::PathBuf;

use clap::Args;

/// Command-line flags of `trilby console`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each field is a flag")]
pub struct Flags {
    /// Name of the kubeconfig context to use [default: the current context]
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Path to the kubeconfig file [default: $KUBECONFIG or ~/.kube/config]
    #[arg(long, value_name = "PATH")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Show only the apps and resources in this namespace. With this flag, no cluster-wide access
    /// is required
    #[arg(short, long)]
    pub(crate) namespace: Option<String>,
    /// Port to serve the console on at 127.0.0.1. Use 0 to pick a free port
    #[arg(short, long, default_value_t = 8080)]
    pub(crate) port: u16,
    /// Cluster name to display in the console [default: the name of the kubeconfig context]
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Do not open the console in a browser
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// Show the workflows of the sidecars on this host, such as those that use `trilby dev`. With
    /// this flag, no cluster is required
    #[arg(long, conflicts_with_all = ["context", "kubeconfig", "namespace", "name", "in_cluster", "tls_certificate", "report_to", "prometheus_url"])]
    pub(crate) dev: bool,
    /// Do not offer to terminate or rerun workflows, or to raise events
    #[arg(long)]
    pub(crate) read_only: bool,
    /// URL of a Prometheus server that scrapes the sidecars. Lets charts and the call graph show
    /// any time range
    #[arg(long, value_name = "URL", value_parser = web_url)]
    pub(crate) prometheus_url: Option<String>,
    /// Directory with the credentials for --prometheus-url: a `token` file with a bearer token, a
    /// `ca.crt` file for a private CA, or both
    #[arg(long, value_name = "PATH", requires = "prometheus_url")]
    pub(crate) prometheus_credentials: Option<PathBuf>,
    /// Run inside the cluster: connect to pods directly instead of through the API server, and
    /// serve /healthz on port 8081 and metrics on port 9090
    #[arg(long)]
    pub(crate) in_cluster: bool,
    /// Path to a TLS certificate. Enables HTTPS on port 8443, where users log in and see only what
    /// their Kubernetes permissions allow
    #[arg(long, value_name = "PATH", requires = "tls_key")]
    pub(crate) tls_certificate: Option<PathBuf>,
    /// Path to the private key for --tls-certificate
    #[arg(long, value_name = "PATH", requires = "tls_certificate")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Serve the console only on port 8443, which requires a login. Disables the unauthenticated
    /// port on 127.0.0.1
    #[arg(long, requires = "tls_certificate", conflicts_with = "port")]
    pub(crate) login_only: bool,
    /// URL path prefix of the console on port 8443, such as the path of an Ingress
    #[arg(long, value_name = "PATH", default_value = "/")]
    pub(crate) base_path: String,
    /// Send a summary of this cluster to another cluster's console every minute. The value is that
    /// console's https:// login URL
    #[arg(long, value_name = "URL", requires = "report_credentials", value_parser = https_url)]
    pub(crate) report_to: Option<String>,
    /// Directory with the credentials for --report-to: a `token` file, and a `ca.crt` file if the
    /// receiving console uses a private CA
    #[arg(long, value_name = "PATH", requires = "report_to")]
    pub(crate) report_credentials: Option<PathBuf>,
    /// Accept reports from other clusters, using the tokens in this directory. Each file is named
    /// after a cluster and contains that cluster's token
    #[arg(long, value_name = "PATH", requires = "tls_certificate")]
    pub(crate) accept_reports: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Single sign-on")]
    pub(crate) oidc: OidcFlags,
}

#[derive(Debug, Args)]
pub(crate) struct OidcFlags {
    /// Issuer URL of an OIDC provider. Enables single sign-on on port 8443
    #[arg(long = "oidc-issuer-url", value_name = "URL", value_parser = https_url,
          requires_all = ["tls_certificate", "client_id", "redirect_url", "credentials"])]
    pub(crate) issuer: Option<String>,
    /// Client ID of the console at the OIDC provider
    #[arg(long = "oidc-client-id", value_name = "ID", requires = "issuer")]
    pub(crate) client_id: Option<String>,
    /// OIDC redirect URL: the external URL of the console followed by /oidc-callback
    #[arg(long = "oidc-redirect-url", value_name = "URL", requires = "issuer", value_parser = https_url)]
    pub(crate) redirect_url: Option<String>,
    /// Directory with the OIDC credentials: a `client-secret` file, and a `ca.crt` file if the
    /// provider uses a private CA
    #[arg(long = "oidc-credentials", value_name = "PATH", requires = "issuer")]
    pub(crate) credentials: Option<PathBuf>,
    /// Space-separated scopes to request from the OIDC provider
    #[arg(long = "oidc-scopes", default_value = "openid email")]
    pub(crate) scopes: String,
    /// ID token claim to use as the username
    #[arg(
        long = "oidc-username-claim",
        value_name = "CLAIM",
        default_value = "email"
    )]
    pub(crate) username_claim: String,
    /// ID token claim to use as the user's groups
    #[arg(
        long = "oidc-groups-claim",
        value_name = "CLAIM",
        default_value = "groups"
    )]
    pub(crate) groups_claim: String,
    /// Prefix to add to OIDC usernames and group names. Role bindings must use the prefixed names
    #[arg(long = "oidc-prefix", default_value = "oidc:")]
    pub(crate) prefix: String,
}

fn https_url(text: &str) -> Result<String, &'static str> {
    let url = text.parse::<http::Uri>();
    let is_https = url.is_ok_and(|url| url.scheme_str() == Some("https"));
    is_https
        .then(|| text.to_owned())
        .ok_or("must be an https:// URL, because credentials are sent to it")
}

fn web_url(text: &str) -> Result<String, &'static str> {
    let url = text.parse::<http::Uri>();
    let is_web = url.is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    is_web
        .then(|| text.to_owned())
        .ok_or("must be an http:// or https:// URL")
}
