//! The flags of `trilby check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use trilby_config::GoDuration;
use trilby_diagnostics::{Reason, Severity};

/// The flags of `trilby check`.
#[derive(Debug, Args)]
pub struct Flags {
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

// === impl Flags ===

impl Flags {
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
