//! Selects clusters by their kubeconfig contexts.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use kube::{Client, config::Kubeconfig};
use trilby_k8s::{client, context_client};
use trilby_runtime::chain;

/// A Kubernetes cluster, usually selected by a kubeconfig context.
pub struct Cluster {
    /// The name of the kubeconfig context, or `cluster` if there is no context.
    pub name: String,
    /// The API client, or the error that occurred while creating it.
    pub client: Result<Client, String>,
}

/// The arguments that select one cluster.
#[derive(Debug, clap::Args)]
pub struct KubeconfigFlags {
    /// Kubeconfig context to use [default: the current context]
    #[arg(long, global = true)]
    context: Option<String>,
    /// Path of the kubeconfig file
    #[arg(long, global = true)]
    kubeconfig: Option<PathBuf>,
}

/// Returns the cluster of each kubeconfig context, or of the current context if `contexts` is
/// empty.
///
/// # Errors
/// Fails if the kubeconfig cannot be read, or if there is neither a context nor an in-cluster
/// service account.
pub async fn clusters(path: Option<&Path>, contexts: &[String]) -> Result<Vec<Cluster>> {
    let kubeconfig = path.map_or_else(Kubeconfig::read, Kubeconfig::read_from);
    let mut contexts = contexts.to_vec();
    if let Ok(kubeconfig) = &kubeconfig
        && contexts.is_empty()
    {
        contexts.extend(kubeconfig.current_context.clone());
    }
    if contexts.is_empty() {
        // Without a context, fall back to the in-cluster service account.
        let client = client(path).await;
        let client = client.context("failed to find a cluster (use --kubeconfig or --context)")?;
        let name = "cluster".to_owned();
        return Ok(vec![Cluster {
            name,
            client: Ok(client),
        }]);
    }
    let kubeconfig = kubeconfig.context("failed to read the kubeconfig")?;
    let mut clusters = Vec::new();
    for name in contexts {
        let client = context_client(kubeconfig.clone(), &name).await;
        let client = client.map_err(|error| chain(&error));
        clusters.push(Cluster { name, client });
    }
    Ok(clusters)
}

// === impl KubeconfigFlags ===

impl KubeconfigFlags {
    /// Returns true if the user selected a context or a kubeconfig.
    pub fn is_set(&self) -> bool {
        self.context.is_some() || self.kubeconfig.is_some()
    }

    /// Returns a client for the selected cluster.
    ///
    /// # Errors
    /// Fails if the kubeconfig cannot be read, or if it lacks the context.
    pub async fn client(&self) -> Result<Client> {
        let mut clusters = clusters(self.kubeconfig.as_deref(), self.context.as_slice()).await?;
        let cluster = clusters.pop().context("failed to find a cluster")?;
        cluster.client.map_err(anyhow::Error::msg)
    }
}
