//! The flags of `trilby check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use trilby_config::GoDuration;
use trilby_diagnostics::{Reason, Severity};
use trilby_model::Release;

/// The flags of `trilby check`.
#[derive(Debug, Args)]
pub struct Flags {
    /// Manifest file or directory to check, or - for standard input. Can be repeated. No cluster is
    /// contacted unless --context is set
    #[arg(short = 'f', long, value_name = "PATH")]
    pub(crate) filename: Vec<PathBuf>,
    /// Comma-separated kubeconfig contexts to check in one report. With -f, check the files
    /// together with the objects in these clusters
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    pub(crate) context: Vec<String>,
    /// Path to the kubeconfig file [default: $KUBECONFIG or ~/.kube/config]
    #[arg(long, value_name = "PATH")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Check only the apps and resources in this namespace. This requires no cluster-wide access.
    /// With -f, this is also the default namespace for objects in the files
    #[arg(short, long)]
    pub(crate) namespace: Option<String>,
    /// Output format of the report
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    pub(crate) output: Format,
    /// Show all findings, including advice and ignored findings, and the apps that can move to a
    /// shared instance
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Exit with status 1 on findings of this severity or higher
    #[arg(long, value_parser = severity(), default_value = "critical", value_name = "SEVERITY")]
    pub(crate) fail_on: Severity,
    /// Comma-separated finding reasons to ignore, such as `NoScopes`. To ignore a critical finding,
    /// annotate the affected object with trilby.dev/ignore instead
    #[arg(long, value_parser = reason(), value_delimiter = ',', value_name = "REASONS", hide_possible_values = true)]
    pub(crate) ignore: Vec<Reason>,
    /// Also check for problems with an upgrade to this Helm chart version
    #[arg(long, value_name = "VERSION", value_parser = chart_version)]
    pub(crate) to: Option<String>,
    /// Helm values file to use for the --to upgrade check, as in `helm upgrade -f`. Can be repeated
    #[arg(long, requires = "to", value_name = "FILE")]
    pub(crate) values: Vec<PathBuf>,
    /// Also search for stalled workflows. This reads each workflow from its app's state store
    #[arg(long, conflicts_with = "filename")]
    pub(crate) workflows: bool,
    /// Timeout for each request to the Kubernetes API server, for probing all pods, and for
    /// --workflows
    #[arg(long, default_value = "30s", value_name = "DURATION")]
    timeout: GoDuration,
    /// Maximum time to repeat the check until all findings are below the --fail-on severity. Useful
    /// in install scripts
    #[arg(
        long,
        default_value = "0s",
        value_name = "DURATION",
        hide_default_value = true,
        conflicts_with = "filename"
    )]
    wait: GoDuration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text
    Text,
    /// JSON with all findings, for scripts
    Json,
    /// SARIF, for code scanning tools such as GitHub's
    Sarif,
    /// XML test report, for CI systems
    Junit,
}

fn severity() -> impl TypedValueParser<Value = Severity> {
    let names = PossibleValuesParser::new(Severity::ALL.map(Severity::name));
    names.try_map(|name| Severity::named(&name).ok_or("unknown severity"))
}

fn reason() -> impl TypedValueParser<Value = Reason> {
    let names = PossibleValuesParser::new(Reason::FINDINGS.iter().map(|reason| reason.name()));
    names.try_map(|name| Reason::of_finding(&name).ok_or("unknown reason"))
}

/// Parses a chart version. The upgrade checks would find nothing for a text that is not a version.
fn chart_version(text: &str) -> Result<String, &'static str> {
    let version = text.strip_prefix('v').unwrap_or(text);
    match Release::parse(version) {
        Some(_) => Ok(version.to_owned()),
        None => Err("expected a complete chart version, such as 1.19.2 or 1.18.12-trilby.1"),
    }
}

// === impl Flags ===

impl Flags {
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.as_std().unwrap_or_default()
    }

    pub(crate) fn wait(&self) -> Duration {
        self.wait.as_std().unwrap_or_default()
    }

    /// Returns the lowest severity that the report shows.
    pub(crate) fn shown(&self) -> Severity {
        let default = if self.all {
            Severity::Advice
        } else {
            Severity::Warning
        };
        default.min(self.fail_on)
    }
}

#[cfg(test)]
mod tests {
    use super::chart_version;

    #[test]
    fn target_must_be_a_complete_version() {
        assert_eq!(
            chart_version("v1.18.12-trilby.1").unwrap(),
            "1.18.12-trilby.1"
        );
        assert_eq!(chart_version("1.19.2").unwrap(), "1.19.2");
        for wrong in ["1.18", "latest", ""] {
            assert!(chart_version(wrong).is_err(), "{wrong}");
        }
    }
}
