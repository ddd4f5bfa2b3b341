//! The builds of Kubernetes, and of the other programs of the local cluster.

use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use trilby_packaging::progress::Progress;

use super::{
    Group, Tools,
    build::{Build, ETCD, MODULE, QUICK, programs},
    from_conda_forge,
};

/// A version of Kubernetes that the local cluster can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KubernetesRelease {
    /// The oldest version that the chart accepts. It is installed from conda-forge.
    Oldest,
    /// The version of the demo and the tests, which every installation method provides.
    Default,
    /// The newest version. It is always compiled.
    Newest,
}

/// The binaries of [`KubernetesRelease::Default`]. The version is set at link time, because the API
/// server otherwise reports one that kubectl cannot parse. The cluster and the scheduler use the same
/// etcd, so etcd is compiled at most once.
pub(super) const DEFAULT: [Build; 3] = [
    Build {
        module: "kubernetes",
        flags: &[
            QUICK,
            "-ldflags=-s -w -X k8s.io/component-base/version.gitVersion=v1.34.3",
        ],
        programs: &[
            ("kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver"),
            (
                "kube-controller-manager",
                "k8s.io/kubernetes/cmd/kube-controller-manager",
            ),
            ("kube-scheduler", "k8s.io/kubernetes/cmd/kube-scheduler"),
            ("kubelet", "k8s.io/kubernetes/cmd/kubelet"),
            ("kube-proxy", "k8s.io/kubernetes/cmd/kube-proxy"),
            ("kubectl", "k8s.io/kubernetes/cmd/kubectl"),
        ],
        ..MODULE
    },
    Build {
        programs: &[("coredns", "./coredns"), HELM[0].programs[0]],
        ..HELM[0]
    },
    Build {
        programs: &[("etcd", "go.etcd.io/etcd/server/v3")],
        ..ETCD[0]
    },
];

pub(super) const NEWEST: [Build; 1] = [Build {
    module: "kubernetes-newest",
    flags: &[
        QUICK,
        "-ldflags=-s -w -X k8s.io/component-base/version.gitVersion=v1.37.3",
    ],
    programs: programs!(
        "kubernetes-newest",
        "k8s.io/kubernetes/cmd",
        [
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
            "kubelet",
            "kube-proxy"
        ]
    ),
    ..MODULE
}];

pub(super) const HELM: [Build; 1] = [Build {
    module: "cluster-tools",
    flags: &[QUICK, "-ldflags=-s -w"],
    programs: &[("helm", "helm.sh/helm/v4/cmd/helm")],
    ..MODULE
}];

pub(super) const FIREWALL: [Build; 1] = [Build {
    module: "kube-router",
    flags: &[QUICK, "-ldflags=-s -w"],
    programs: &[(
        "kube-router",
        "github.com/cloudnativelabs/kube-router/v2/cmd/kube-router",
    )],
    ..MODULE
}];

// === impl KubernetesRelease ===

impl KubernetesRelease {
    /// Returns the version number, without a leading `v`.
    pub const fn version(self) -> &'static str {
        match self {
            Self::Oldest => "1.30.3",
            Self::Default => "1.34.3",
            Self::Newest => "1.37.3",
        }
    }

    /// Installs the API server, its controllers, the kubelet and kube-proxy. Returns their directory.
    ///
    /// # Errors
    /// Fails as [`Tools::ensure`] does. The oldest release also fails without micromamba.
    pub fn install(self, tools: &Tools, progress: Progress) -> Result<PathBuf> {
        let (group, folder) = match self {
            Self::Oldest => return self.install_from_conda_forge(tools),
            Self::Default => (Group::Kubernetes, ""),
            Self::Newest => (Group::NewestKubernetes, "kubernetes-newest"),
        };
        Ok(Tools::ensure(tools.checkout.root(), &[group], progress)?.path(folder))
    }

    fn install_from_conda_forge(self, tools: &Tools) -> Result<PathBuf> {
        let version = self.version();
        let prefix = tools.path(&format!("conda/kubernetes={version}"));
        if !prefix.join("bin/kubelet").exists() {
            let server = format!("kubernetes-server={version}");
            let node = format!("kubernetes-node={version}");
            from_conda_forge(&prefix, &[&server, &node]).with_context(|| {
                format!("failed to install Kubernetes {version}; is micromamba on the PATH?")
            })?;
        }
        Ok(prefix.join("bin"))
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use crate::tools::conda;

    fn read(path: &str) -> String {
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
    }

    #[test]
    fn compiled_binaries_report_the_version_that_is_pinned() {
        for (release, build) in [
            (KubernetesRelease::Default, &DEFAULT[0]),
            (KubernetesRelease::Newest, &NEWEST[0]),
        ] {
            let version = release.version();
            assert!(build.flags[1].ends_with(&format!("=v{version}")));
            let module = read(&format!("pins/{}/go.mod", build.module));
            assert!(module.contains(&format!("k8s.io/kubernetes v{version}")));
        }
    }

    #[test]
    fn downloads_have_the_version_that_is_compiled() {
        let version = KubernetesRelease::Default.version();
        assert!(read("pins/releases.json").contains(&format!("dl.k8s.io/v{version}/")));
        for program in DEFAULT[0].programs() {
            assert!(conda::package(&program).unwrap().ends_with(version));
        }
    }

    #[test]
    fn oldest_release_is_the_oldest_that_the_chart_accepts() {
        let (minor, _) = KubernetesRelease::Oldest
            .version()
            .rsplit_once('.')
            .unwrap();
        let chart = read("../../../charts/dapr/Chart.yaml");
        assert!(chart.contains(&format!(">={minor}.0")), "{chart}");
    }
}
