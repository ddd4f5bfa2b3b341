//! Creates a Kubernetes client from a kubeconfig or from the pod's service account.

use std::{
    env,
    path::{Path, PathBuf},
};

use http::Uri;
use hyper_util::rt::TokioIo;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};
use tokio::io::{AsyncRead, AsyncWrite};
use tower::ServiceExt;
use trilby_runtime::BoxError;

use super::{
    ClientError,
    connection::{HTTP1, connect, tls},
    proxy::{self, Proxy},
};

/// Creates a Kubernetes client without a client-side rate limit. Uses the first available
/// configuration, in this order: the `--kubeconfig` flag, `$KUBECONFIG`, the pod's service account,
/// `$HOME/.kube/config`.
///
/// As in client-go, the service account is only used if both `KUBERNETES_SERVICE_HOST` and
/// `KUBERNETES_SERVICE_PORT` are set. The client uses a proxy by the same rules as kubectl, also in
/// a pod.
///
/// # Errors
/// Fails if no configuration is found, or the selected one is unreadable or invalid.
pub async fn client(flag: Option<&Path>) -> Result<Client, ClientError> {
    match source(flag) {
        Some(ConfigSource::File(path)) => from_file(&path).await,
        Some(ConfigSource::Pod) => from_config(
            Config::incluster_env().map_err(ClientError::InCluster)?,
            None,
        ),
        None => Err(ClientError::NotConfigured),
    }
}

/// Creates a client for one context of a kubeconfig, like `kubectl --context`.
///
/// # Errors
/// Fails if the context does not exist or its configuration is invalid.
pub async fn context_client(kubeconfig: Kubeconfig, context: &str) -> Result<Client, ClientError> {
    let options = KubeConfigOptions {
        context: Some(context.to_owned()),
        ..KubeConfigOptions::default()
    };
    let proxy_url = proxy_url(&kubeconfig, Some(context));
    let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
    let config = config.map_err(|source| ClientError::Kubeconfig {
        path: format!("context {context}"),
        source,
    })?;
    from_config(config, proxy_url.as_deref())
}

/// Opens a connection for HTTP/1.1 to a server that fronts a cluster, such as a Gateway. The
/// connection uses a proxy by the same rules as a Kubernetes client. For an `https` URL, it uses TLS
/// and trusts the system's root certificates. Callers must set their own timeout.
///
/// # Errors
/// Fails if the proxy's URL is invalid, the server is unreachable, or the TLS handshake fails.
pub async fn open_connection(
    url: &Uri,
) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, BoxError> {
    let config = Config::new(url.clone());
    let proxy = Proxy::select(url, None, |name| env::var(name).ok())?;
    let connector = tls(&config, proxy::connector(&config, proxy)?, HTTP1)?;
    Ok(TokioIo::new(connector.oneshot(url.clone()).await?))
}

fn from_config(config: Config, proxy_url: Option<&str>) -> Result<Client, ClientError> {
    let proxy = Proxy::select(&config.cluster_url, proxy_url, |name| env::var(name).ok())?;
    let connector = proxy::connector(&config, proxy)?;
    connect(config, connector)
}

/// Returns the `proxy-url` of a context's cluster. `Config::proxy_url` cannot replace this function,
/// because kube falls back to `HTTPS_PROXY` for every server and ignores `NO_PROXY`.
fn proxy_url(kubeconfig: &Kubeconfig, context: Option<&str>) -> Option<String> {
    let name = context?;
    let context = kubeconfig
        .contexts
        .iter()
        .find(|context| context.name == name)?;
    let name = &context.context.as_ref()?.cluster;
    let cluster = kubeconfig
        .clusters
        .iter()
        .find(|cluster| cluster.name == *name)?;
    cluster.cluster.as_ref()?.proxy_url.clone()
}

enum ConfigSource {
    File(PathBuf),
    Pod,
}

fn source(flag: Option<&Path>) -> Option<ConfigSource> {
    let set = |name: &str| env::var_os(name).filter(|value| !value.is_empty());
    let named = flag
        .filter(|path| !path.as_os_str().is_empty())
        .map(PathBuf::from);
    let file = named.or_else(|| set("KUBECONFIG").map(PathBuf::from));
    let pod = set("KUBERNETES_SERVICE_HOST").and(set("KUBERNETES_SERVICE_PORT"));
    let home = || set("HOME").map(|home| ConfigSource::File(Path::new(&home).join(".kube/config")));
    file.map(ConfigSource::File)
        .or_else(|| pod.map(|_| ConfigSource::Pod))
        .or_else(home)
}

async fn from_file(path: &Path) -> Result<Client, ClientError> {
    let failed = |source| ClientError::Kubeconfig {
        path: path.display().to_string(),
        source,
    };
    let file = Kubeconfig::read_from(path).map_err(failed)?;
    let proxy_url = proxy_url(&file, file.current_context.as_deref());
    let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await;
    from_config(config.map_err(failed)?, proxy_url.as_deref())
}
