//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use config::GoDuration;
use reason::{Reason, Severity};

/// See what is wrong with Dapr on Kubernetes, and what to do; or run its control plane without
#[derive(Debug, Parser)]
#[command(name = "trilby", version)]
pub(crate) struct Flags {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Look for mistakes in a cluster, or in files before they are applied
    ///
    /// Reads what your kubeconfig lets you read, and writes nothing. Secrets are never read.
    #[command(after_help = EXIT_CODES)]
    Check(Box<Check>),
    /// Run Dapr's control plane on this machine, for the dapr command
    ///
    /// Placement and the scheduler answer where `dapr run` looks for them, and for nobody on other machines.
    /// Ends with Ctrl-C; jobs, reminders and workflows go on with the next start.
    Dev(Box<standalone::dev::Flags>),
    /// Run Dapr's control plane for the apps of this machine and others, with certificates for all
    Server(standalone::server::Flags),
    /// Write what the daprd of an app needs to get certificates of trilby server
    Token(Box<standalone::server::TokenFlags>),
    /// Revoke all existing tokens of an app on this host
    RevokeTokens(standalone::server::RevokeFlags),
    /// Print a single-use token with which another host can join this one within a day
    JoinToken(standalone::server::Flags),
    /// Take the keys of another machine with trilby server, by its token on standard input
    Join(standalone::server::JoinFlags),
    /// Say how trilby dev or trilby server is on this machine
    Status(standalone::status::Flags),
    /// Show the same and more as web pages on this machine
    ///
    /// Apps, resources, control plane, certificates and logs, kept up to date. It reads what your kubeconfig
    /// lets you read, and writes nothing.
    Console(Box<Console>),
    /// Print the completion script of a shell
    Completion {
        /// For example: source <(trilby completion bash)
        shell: Shell,
    },
    /// Print the manual page
    Man {
        /// That of a command, such as check
        command: Option<String>,
    },
}

const EXIT_CODES: &str = "Exit codes:
  0  nothing was found that --fail-on counts
  1  something was
  2  a cluster or a file could not be read, or the command could not run";

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// File or folder with manifests, - for standard input; repeat it for several. Without --context no
    /// cluster is asked
    #[arg(short = 'f', long, value_name = "PATH")]
    pub(crate) filename: Vec<PathBuf>,
    /// Contexts of the kubeconfig, by commas: one report for all. With -f: check the files with what is there
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    pub(crate) context: Vec<String>,
    /// Instead of $KUBECONFIG and ~/.kube/config
    #[arg(long, value_name = "PATH")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Only the apps and resources of one namespace, for those who may not see more; of files, the namespace of
    /// objects that name none
    #[arg(short, long)]
    pub(crate) namespace: Option<String>,
    /// How the report is written
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    pub(crate) output: Format,
    /// Also show advice, and what is ignored
    #[arg(short, long)]
    pub(crate) all: bool,
    /// From which severity on the exit code is 1
    #[arg(long, value_parser = severity(), default_value = "critical", value_name = "SEVERITY")]
    pub(crate) fail_on: Severity,
    /// Reasons that don't matter, by commas. Critical findings can be ignored only at the object, by the
    /// annotation trilby.dev/ignore
    #[arg(long, value_parser = reason(), value_delimiter = ',', value_name = "REASONS", hide_possible_values = true)]
    pub(crate) ignore: Vec<Reason>,
    /// Also say what an upgrade to this version of the chart would meet
    #[arg(long, value_name = "VERSION")]
    pub(crate) to: Option<String>,
    /// The values of that upgrade, as for helm upgrade -f; repeat it for several files
    #[arg(long, requires = "to", value_name = "FILE")]
    pub(crate) values: Vec<PathBuf>,
    /// How long a cluster may take for an answer
    #[arg(long, default_value = "30s", value_name = "DURATION")]
    timeout: GoDuration,
    /// Look again for so long, until nothing is found that --fail-on counts: for scripts that install
    #[arg(
        long,
        default_value = "0s",
        value_name = "DURATION",
        hide_default_value = true,
        conflicts_with = "filename"
    )]
    wait: GoDuration,
}

#[derive(Debug, Args)]
pub(crate) struct Console {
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people
    Text,
    /// Everything, for programs
    Json,
    /// For code scanning, as of GitHub
    Sarif,
    /// For the test reports of CI systems
    Junit,
}

fn severity() -> impl TypedValueParser<Value = Severity> {
    let names = PossibleValuesParser::new(Severity::ALL.map(Severity::name));
    names.try_map(|name| Severity::named(&name).ok_or("unknown"))
}

fn reason() -> impl TypedValueParser<Value = Reason> {
    let names = PossibleValuesParser::new(Reason::ALL.iter().map(|it| it.name()));
    names.try_map(|name| Reason::named(&name).ok_or("unknown"))
}

// === impl Check ===

impl Check {
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.as_std().unwrap_or_default()
    }

    pub(crate) fn wait(&self) -> Duration {
        self.wait.as_std().unwrap_or_default()
    }

    /// The least severity that is shown.
    pub(crate) fn shown(&self) -> Severity {
        let usual = if self.all {
            Severity::Advice
        } else {
            Severity::Warning
        };
        usual.min(self.fail_on)
    }
}
