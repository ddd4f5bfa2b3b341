use crate::containers::Containers;
use crate::daemons::{self, Daemon};
use crate::images::PAUSE;
use crate::network::{DNS, NodeNetwork, REGISTRY};
use crate::paths::Paths;
use crate::pki::Pki;
use crate::programs::Programs;
use crate::{cgroups, firewall, shims, sweep};
use anyhow::Result;
use serde_json::json;
use std::path::PathBuf;
use trilby_packaging::files::{fresh, write};
use trilby_test_tools::KubernetesRelease;

/// A cluster node, with its own containerd, kubelet and kube-proxy.
pub(crate) struct Node<'a> {
    pub(crate) network: NodeNetwork,
    pub(crate) paths: &'a Paths,
    pub(crate) programs: &'a Programs,
}

impl Node<'_> {
    pub(crate) fn name(&self) -> String {
        self.network.name()
    }

    pub(crate) fn containers(&self) -> Containers {
        Containers::new(&self.name())
    }

    /// Starts containerd. Its root directory is kept, so that images persist between runs.
    pub(crate) fn start_containers(&self) -> Result<()> {
        let config = self.file("containerd.toml");
        fresh(&self.file("cni"))?;
        let cni = self.network.cni(&self.file("addresses"));
        write(
            &self.file("cni/10-bridge.conflist"),
            serde_json::to_vec(&cni)?,
        )?;
        fresh(&self.file("addresses"))?;
        write(&config, self.containerd())?;
        self.start(
            "containerd",
            PathBuf::from("/usr/bin/containerd"),
            vec![flag("config", &config)],
        )
    }

    /// Joins the node to the cluster by starting the kubelet and kube-proxy.
    pub(crate) fn join(&self, pki: &Pki) -> Result<()> {
        cgroups::create(&self.name())?;
        fresh(&self.file("kubelet"))?;
        for (name, arguments) in [
            ("kubelet", self.kubelet(pki)?),
            ("kube-proxy", self.kube_proxy(pki)?),
        ] {
            self.start(name, self.programs.component(name), arguments)?;
        }
        Ok(())
    }

    /// Kills all processes of the node, and removes the networks and volumes of its pods.
    pub(crate) fn kill(&self) -> Result<()> {
        let prefix = format!("{}-", self.name());
        daemons::kill(|name| name.starts_with(&prefix))?;
        shims::kill(&self.containers().socket());
        sweep::unmount_below(&[&self.containers().state(), &self.file("kubelet")]);
        Ok(())
    }

    /// Starts the firewall, if the cluster has one. The firewall exits if the node is not registered.
    pub(crate) fn start_firewall(&self, pki: &Pki) -> Result<()> {
        if !self.programs.spec.has_firewall {
            return Ok(());
        }
        let client = self.file("firewall.kubeconfig");
        pki.kubeconfig("admin", &self.network.api_server(), &client)?;
        let program = self.programs.tools.path("kube-router");
        let arguments = firewall::arguments(&self.name(), &client);
        self.start("firewall", program, arguments)
    }

    fn start(&self, component: &str, program: PathBuf, arguments: Vec<String>) -> Result<()> {
        let name = format!("{}-{component}", self.name());
        let netns = self.network.netns();
        daemons::start(
            self.paths,
            &Daemon {
                name,
                program,
                arguments,
                netns,
            },
        )
    }

    fn file(&self, name: &str) -> PathBuf {
        self.paths.node(&self.name()).join(name)
    }

    /// Returns containerd's configuration. The configuration sets `restrict_oom_score_adj`. Without
    /// this option, runc fails if the root user lacks `CAP_SYS_RESOURCE`.
    fn containerd(&self) -> String {
        let containers = self.containers();
        format!(
            r#"version = 2
root = "{root}"
state = "{state}"
[grpc]
address = "{socket}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE}"
restrict_oom_score_adj = true
netns_mounts_under_state_dir = true
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "overlayfs"
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "{cni}"
[plugins."io.containerd.grpc.v1.cri".registry.mirrors."{REGISTRY}"]
endpoint = ["http://{REGISTRY}"]
"#,
            root = self.file("containerd").display(),
            state = containers.state().display(),
            socket = containers.socket().display(),
            cni = self.file("cni").display(),
        )
    }

    /// Writes the kubelet's configuration and returns the kubelet's flags. Eviction and image
    /// garbage collection are disabled. Otherwise, a full disk would trigger them and look like a
    /// test failure.
    fn kubelet(&self, pki: &Pki) -> Result<Vec<String>> {
        let config = json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": format!("unix://{}", self.containers().socket().display()),
            "authentication": {
                "anonymous": {"enabled": false},
                "x509": {"clientCAFile": pki.certificate("ca")},
            },
            "clusterDNS": [DNS], "clusterDomain": "cluster.local",
            // Pods have no external network, so they cannot use the host's DNS settings.
            "resolvConf": "",
            "cgroupDriver": "cgroupfs", "failCgroupV1": false,
            "cgroupRoot": cgroups::name(&self.name()), "enforceNodeAllocatable": [],
            "evictionHard": {}, "imageGCHighThresholdPercent": 100, "failSwapOn": false,
            "makeIPTablesUtilChains": false,
            "podLogsDir": self.file("kubelet/logs"),
            "volumePluginDir": self.file("kubelet/plugins"),
            "shutdownGracePeriod": "0s",
            // Refresh mounted Secrets more often than the default of one minute.
            "syncFrequency": "20s",
        });
        let file = self.file("kubelet.json");
        write(&file, serde_json::to_vec_pretty(&config)?)?;
        let client = self.file("kubelet.kubeconfig");
        pki.kubeconfig(&self.name(), &self.network.api_server(), &client)?;
        Ok(vec![
            flag("config", &file),
            flag("kubeconfig", &client),
            flag("root-dir", &self.file("kubelet")),
            flag("cert-dir", &self.file("kubelet/pki")),
            format!("--hostname-override={}", self.name()),
            format!("--node-ip={}", self.network.address()),
        ])
    }

    fn kube_proxy(&self, pki: &Pki) -> Result<Vec<String>> {
        let client = self.file("kube-proxy.kubeconfig");
        pki.kubeconfig("kube-proxy", &self.network.api_server(), &client)?;
        let mut config = json!({
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration",
            "mode": "nftables", "hostnameOverride": self.name(),
            "clientConnection": {"kubeconfig": client},
            // Do not change the host's conntrack limits.
            "conntrack": {"maxPerCore": 0, "min": 0},
        });
        if self.programs.is_release(KubernetesRelease::Oldest) {
            config["featureGates"] = json!({"NFTablesProxyMode": true});
        }
        let file = self.file("kube-proxy.json");
        write(&file, serde_json::to_vec_pretty(&config)?)?;
        Ok(vec![flag("config", &file)])
    }
}

fn flag(name: &str, file: &std::path::Path) -> String {
    format!("--{name}={}", file.display())
}
