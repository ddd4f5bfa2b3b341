//! Requests for data that is neither cached nor available from a pod's public ports, and their
//! results.

use trilby_check_core::LoopbackPort;
use trilby_check_core::workflow::{History, Instance};
use trilby_model::job_list::JobList;
use trilby_traffic::{PrometheusQuery, Traffic};

use crate::workflow::{InstanceSearch, Instances};

/// The optional abilities of a console.
#[derive(Clone, Copy, Debug, Default)]
pub struct Features {
    /// True if the console can query a Prometheus server.
    pub has_prometheus: bool,
    /// True if the console watches one namespace instead of the whole cluster.
    pub is_namespaced: bool,
    /// What the user can do at the loopback ports of pods.
    pub loopback: LoopbackAccess,
}

/// The access to loopback ports, such as the workflow API of a sidecar. These ports do not
/// authenticate their clients, so the console uses them only with the user's own credentials.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoopbackAccess {
    /// The console has its own service account, and does not use loopback ports.
    #[default]
    None,
    /// The user can read workflows and jobs.
    Read,
    /// The user can also terminate and rerun workflows, and raise events.
    Write,
}

/// A sidecar that runs on the console's host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalSidecar {
    /// The sidecar's app ID.
    pub app_id: String,
    /// The port of the sidecar's gRPC API.
    pub port: u16,
}

/// A request for the data of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The traffic in Prometheus. The result is [`Found::Traffic`].
    Traffic(PrometheusQuery),
    /// The workflow instances of a sidecar's app. The result is [`Found::Instances`].
    Instances(LoopbackPort, InstanceSearch),
    /// The workflow instance with this ID. The result is [`Found::Instance`].
    Instance(LoopbackPort, String),
    /// The jobs of all scheduler replicas, with the path and query to request from each replica.
    /// The result is [`Found::Jobs`].
    Jobs(Vec<LoopbackPort>, String),
}

/// The result of a [`Lookup`].
#[derive(Clone, Debug)]
pub enum Found {
    /// The traffic during the requested range.
    Traffic(Traffic),
    /// The instances that match a search.
    Instances(Instances),
    /// An instance, and its history or the reason why the history could not be read. `None` if the
    /// instance does not exist.
    Instance(Option<(Box<Instance>, Result<History, String>)>),
    /// The list or the error message of each scheduler replica.
    Jobs(Vec<Result<JobList, String>>),
}

// === impl LocalSidecar ===

impl LocalSidecar {
    /// Reads the command-line arguments of a daprd process. Returns `None` without an app ID.
    pub fn from_arguments(arguments: &[String]) -> Option<Self> {
        let words = arguments
            .iter()
            .flat_map(|argument| argument.splitn(2, '='));
        let value = |flag: &str| {
            let is_flag =
                |word: &&str| word.starts_with('-') && word.trim_start_matches('-') == flag;
            words.clone().skip_while(|word| !is_flag(word)).nth(1)
        };
        Some(Self {
            app_id: value("app-id")?.to_owned(),
            port: value("dapr-grpc-port")
                .map_or(Ok(trilby_model::shared::GRPC_PORT), str::parse)
                .ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("daprd --app-id cart --dapr-grpc-port 4100", Some(4100))]
    #[case("daprd -dapr-grpc-port=4100 -app-id=cart", Some(4100))]
    #[case("daprd --app-id cart", Some(50001))]
    #[case("daprd --version", None)]
    fn finds_the_port_of_a_local_sidecar(#[case] command: &str, #[case] port: Option<u16>) {
        let arguments: Vec<String> = command.split(' ').map(str::to_owned).collect();
        let expected = port.map(|port| LocalSidecar {
            app_id: "cart".to_owned(),
            port,
        });
        assert_eq!(LocalSidecar::from_arguments(&arguments), expected);
    }
}
