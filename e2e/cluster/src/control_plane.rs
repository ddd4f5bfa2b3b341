use crate::daemons::{self, Daemon};
use crate::network::{NodeNetwork, SERVICES};
use crate::paths::Paths;
use crate::pki::{PORT, Pki};
use anyhow::Result;
use trilby_packaging::files::fresh;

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

/// Starts etcd and the API server. No delay is needed between the two, because the API server waits
/// for etcd.
pub(crate) fn start(paths: &Paths, pki: &Pki, first: NodeNetwork) -> Result<()> {
    let [etcd, ..] = COMPONENTS;
    start_component(paths, etcd, etcd_arguments(paths))?;
    start_api_server(paths, pki, first)
}

pub(crate) fn start_api_server(paths: &Paths, pki: &Pki, first: NodeNetwork) -> Result<()> {
    let [_, api_server, ..] = COMPONENTS;
    start_component(paths, api_server, api_server_arguments(pki, first))
}

/// Starts the controller manager and kube-scheduler. Call this after the API server is ready. If
/// they start earlier, both fail and wait several seconds before they retry.
pub(crate) fn start_controllers(paths: &Paths, pki: &Pki, first: NodeNetwork) -> Result<()> {
    let [.., controllers, scheduler] = COMPONENTS;
    start_component(paths, controllers, controller_arguments(paths, pki, first)?)?;
    start_component(paths, scheduler, scheduler_arguments(paths, pki, first)?)
}

fn start_component(paths: &Paths, name: &str, arguments: Vec<String>) -> Result<()> {
    let program = paths.checkout.bin().join(name);
    daemons::start(
        paths,
        &Daemon {
            name: name.into(),
            program,
            arguments,
            netns: None,
        },
    )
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

fn api_server_arguments(pki: &Pki, first: NodeNetwork) -> Vec<String> {
    let file = |flag: &str, path: std::path::PathBuf| format!("--{flag}={}", path.display());
    vec![
        format!("--etcd-servers={ETCD}"),
        format!("--secure-port={PORT}"),
        format!("--advertise-address={}", first.address()),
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
        // For e2e/manifests/dapr-e2e-bound.yaml. The API is beta before Kubernetes 1.36.
        "--feature-gates=MutatingAdmissionPolicy=true".into(),
        "--runtime-config=admissionregistration.k8s.io/v1beta1=true".into(),
        "--allow-privileged=true".into(),
        "--profiling=false".into(),
    ]
}

fn controller_arguments(paths: &Paths, pki: &Pki, first: NodeNetwork) -> Result<Vec<String>> {
    let mut arguments = client_arguments("kube-controller-manager", paths, pki, first)?;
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

fn scheduler_arguments(paths: &Paths, pki: &Pki, first: NodeNetwork) -> Result<Vec<String>> {
    client_arguments("kube-scheduler", paths, pki, first)
}

/// Returns the flags shared by the controller manager and kube-scheduler. Leader election is off,
/// because only one instance of each component runs.
fn client_arguments(
    name: &str,
    paths: &Paths,
    pki: &Pki,
    first: NodeNetwork,
) -> Result<Vec<String>> {
    let config = paths.state().join(format!("{name}.kubeconfig"));
    pki.kubeconfig(name, &first.api_server(), &config)?;
    Ok(vec![
        format!("--kubeconfig={}", config.display()),
        "--leader-elect=false".into(),
        // Nothing uses the port, and another program could take it while the component restarts.
        "--secure-port=0".into(),
    ])
}
