use std::path::PathBuf;

use anyhow::Result;
use trilby_packaging::progress::Progress;
use trilby_test_tools::{Group, KubernetesRelease, Tools};

use crate::{paths::Paths, spec::Spec};

/// The installed programs of a cluster.
pub(crate) struct Programs {
    pub(crate) tools: Tools,
    pub(crate) spec: Spec,
    /// Directory of the programs that depend on the version of Kubernetes.
    release_folder: PathBuf,
}

impl Programs {
    /// Installs the programs that are missing or outdated.
    pub(crate) fn install(paths: &Paths, spec: Spec, progress: Progress) -> Result<Self> {
        let mut groups = vec![Group::Kubernetes];
        groups.extend(spec.has_firewall.then_some(Group::Firewall));
        let tools = Tools::ensure(paths.checkout.root(), &groups, progress)?;
        Ok(Self {
            release_folder: spec.release.install(&tools, progress)?,
            tools,
            spec,
        })
    }

    /// Returns the path of a Kubernetes component, such as `kubelet`.
    pub(crate) fn component(&self, name: &str) -> PathBuf {
        self.release_folder.join(name)
    }

    pub(crate) fn is_release(&self, release: KubernetesRelease) -> bool {
        self.spec.release == release
    }
}
