use crate::daemons::{self, Daemon};
use crate::network::{NodeNetwork, SERVICES};
use crate::paths::Paths;
use crate::pki::{PORT, Pki};
use crate::programs::Programs;
use anyhow::Result;
use std::path::PathBuf;
use trilby_packaging::files::fresh;
use trilby_test_tools::KubernetesRelease;

/// etcd's client URL. The cluster uses non-default ports to avoid conflicts with another etcd.
const ETCD: &str = "http://127.0.0.1:23790";
const ETCD_PEER: &str = "http://127.0.0.1:23800";

/// Names of the control plane components, in start order.
pub(crate) const COMPONENTS: [&str; 4] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
];

/// Deletes all etcd data.
pub(crate) fn clear_etcd(paths: &Paths) -> Result<()> {
    fresh(&paths.state().join("etcd"))
}

/// The components that run once, in the network of the first node.
pub(crate) struct ControlPlane<'a> {
    pub(crate) paths: &'a Paths,
    pub(crate) programs: &'a Programs,
    pub(crate) pki: &'a Pki,
}

impl ControlPlane<'_> {
    /// Starts etcd and the API server. No delay is needed between the two, because the API server
    /// waits for etcd.
    pub(crate) fn start(&self) -> Result<()> {
        let [etcd, ..] = COMPONENTS;
        let program = self.programs.tools.path(etcd);
        self.start_daemon(etcd, program, etcd_arguments(self.paths))?;
        self.start_api_server()
    }

    pub(crate) fn start_api_server(&self) -> Result<()> {
        let [_, api_server, ..] = COMPONENTS;
        let mut arguments = api_server_arguments(self.pki);
        if self.programs.is_release(KubernetesRelease::Default) {
            // For e2e/manifests/dapr-e2e-bound.yaml. The API is beta in this version.
            arguments.push("--feature-gates=MutatingAdmissionPolicy=true".into());
            arguments.push("--runtime-config=admissionregistration.k8s.io/v1beta1=true".into());
        }
        self.start_component(api_server, arguments)
    }

    /// Starts the controller manager and kube-scheduler. Call this after the API server is ready. If
    /// they start earlier, both fail and wait several seconds before they retry.
    pub(crate) fn start_controllers(&self) -> Result<()> {
        let [.., controllers, scheduler] = COMPONENTS;
        self.start_component(controllers, controller_arguments(self.paths, self.pki)?)?;
        self.start_component(
            scheduler,
            client_arguments(scheduler, self.paths, self.pki)?,
        )
    }

    fn start_component(&self, name: &str, arguments: Vec<String>) -> Result<()> {
        self.start_daemon(name, self.programs.component(name), arguments)
    }

    fn start_daemon(&self, name: &str, program: PathBuf, arguments: Vec<String>) -> Result<()> {
        let daemon = Daemon {
            name: name.into(),
            program,
            arguments,
            netns: None,
        };
        daemons::start(self.paths, &daemon)
    }
}

/// Returns etcd's flags. The flags disable fsync to make etcd much faster. This is safe, because no
/// test needs the data after a real power loss.
fn etcd_arguments(paths: &Paths) -> Vec<String> {
    vec![
        format!("--data-dir={}", paths.state().join("etcd").display()),
        format!("--listen-client-urls={ETCD}"),
        format!("--advertise-client-urls={ETCD}"),
        format!("--listen-peer-urls={ETCD_PEER}"),
        format!("--initial-advertise-peer-urls={ETCD_PEER}"),
        format!("--initial-cluster=default={ETCD_PEER}"),
        "--unsafe-no-fsync".into(),
        "--log-level=warn".into(),
    ]
}

fn api_server_arguments(pki: &Pki) -> Vec<String> {
    let file = |flag: &str, path: PathBuf| format!("--{flag}={}", path.display());
    vec![
        format!("--etcd-servers={ETCD}"),
        format!("--secure-port={PORT}"),
        format!("--advertise-address={}", NodeNetwork::FIRST.address()),
        format!("--service-cluster-ip-range={SERVICES}"),
        file("tls-cert-file", pki.certificate("kube-apiserver")),
        file("tls-private-key-file", pki.key("kube-apiserver")),
        file("client-ca-file", pki.certificate("ca")),
        file("kubelet-client-certificate", pki.certificate("admin")),
        file("kubelet-client-key", pki.key("admin")),
        // Extension API servers, such as KEDA's, authenticate the API server by this certificate.
        file("proxy-client-cert-file", pki.certificate("aggregator")),
        file("proxy-client-key-file", pki.key("aggregator")),
        file("requestheader-client-ca-file", pki.certificate("ca")),
        "--requestheader-allowed-names=system:aggregator".into(),
        "--requestheader-username-headers=X-Remote-User".into(),
        "--requestheader-group-headers=X-Remote-Group".into(),
        "--requestheader-extra-headers-prefix=X-Remote-Extra-".into(),
        // Node names do not resolve, and the API server must reach kubelets for logs and exec.
        "--kubelet-preferred-address-types=InternalIP".into(),
        file("service-account-key-file", pki.key("service-account")),
        file(
            "service-account-signing-key-file",
            pki.key("service-account"),
        ),
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local".into(),
        "--authorization-mode=Node,RBAC".into(),
        "--enable-admission-plugins=NodeRestriction".into(),
        "--allow-privileged=true".into(),
        "--profiling=false".into(),
    ]
}

fn controller_arguments(paths: &Paths, pki: &Pki) -> Result<Vec<String>> {
    let mut arguments = client_arguments("kube-controller-manager", paths, pki)?;
    arguments.extend([
        format!("--root-ca-file={}", pki.certificate("ca").display()),
        format!(
            "--service-account-private-key-file={}",
            pki.key("service-account").display()
        ),
        "--use-service-account-credentials=true".into(),
        // Two dozen controllers each fetch a token, which takes seconds at the default rate limit.
        "--kube-api-qps=1000".into(),
        "--kube-api-burst=1000".into(),
        // Replace the pods of a failed node before tests time out.
        "--node-monitor-grace-period=20s".into(),
    ]);
    Ok(arguments)
}

/// Returns the flags shared by the controller manager and kube-scheduler. Leader election is off,
/// because only one instance of each component runs.
fn client_arguments(name: &str, paths: &Paths, pki: &Pki) -> Result<Vec<String>> {
    let config = paths.state().join(format!("{name}.kubeconfig"));
    pki.kubeconfig(name, &NodeNetwork::FIRST.api_server(), &config)?;
    Ok(vec![
        format!("--kubeconfig={}", config.display()),
        "--leader-elect=false".into(),
        // Nothing uses the port, and another program could take it while the component restarts.
        "--secure-port=0".into(),
    ])
}
