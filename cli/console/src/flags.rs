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
    #[arg(long, conflicts_with_all = ["context", "kubeconfig", "namespace", "name", "in_cluster", "tls_certificate", "prometheus_url"])]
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
}

fn web_url(text: &str) -> Result<String, &'static str> {
    let url = text.parse::<http::Uri>();
    let is_web = url.is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    is_web
        .then(|| text.to_owned())
        .ok_or("must be an http:// or https:// URL")
}
