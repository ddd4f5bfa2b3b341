use crate::network::{SERVICE_GATEWAY, nodes_gateways};
use crate::paths::Paths;
use anyhow::Result;
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use trilby_packaging::files::write;
use trilby_test_tools::Certificates;

/// Port of the API server, on all addresses of the host.
pub(crate) const PORT: u16 = 6443;

/// The cluster's CA and the certificates that it issued.
pub(crate) struct Pki(Certificates);

impl Pki {
    /// Opens the existing PKI that [`Pki::create`] generated.
    pub(crate) fn of(paths: &Paths) -> Self {
        Self(Certificates::in_folder(&paths.pki()))
    }

    /// Generates a new CA, certificates and keys, replacing those of the previous cluster.
    pub(crate) fn create(paths: &Paths, nodes: &[String]) -> Result<Self> {
        trilby_packaging::files::fresh(&paths.pki())?;
        fs::set_permissions(paths.pki(), fs::Permissions::from_mode(0o700))?;
        let files = Certificates::in_folder(&paths.pki());
        files.create_ca()?;
        files.issue("kube-apiserver", "/CN=kube-apiserver", &server_names())?;
        for (name, subject) in clients(nodes) {
            files.issue(&name, &subject, "DNS:client")?;
        }
        files.create_signing_key("service-account")?;
        Ok(Self(files))
    }

    pub(crate) fn certificate(&self, name: &str) -> PathBuf {
        self.0.certificate(name)
    }

    pub(crate) fn key(&self, name: &str) -> PathBuf {
        self.0.key(name)
    }

    /// Writes the kubeconfig of one client.
    pub(crate) fn kubeconfig(&self, client: &str, server: &str, file: &Path) -> Result<()> {
        let name = "trilby";
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": name,
            "clusters": [{"name": name, "cluster": {
                "server": format!("https://{server}:{PORT}"),
                "certificate-authority": self.certificate("ca"),
            }}],
            "users": [{"name": client, "user": {
                "client-certificate": self.certificate(client),
                "client-key": self.key(client),
            }}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": client}}],
        });
        write(file, serde_json::to_vec_pretty(&config)?)
    }
}

/// Returns the file name and subject of each client certificate. The API server derives the user
/// and group from the subject.
fn clients(nodes: &[String]) -> Vec<(String, String)> {
    let plain = |name: &str| (name.to_owned(), format!("/CN=system:{name}"));
    let mut clients = vec![
        ("admin".to_owned(), "/O=system:masters/CN=admin".to_owned()),
        plain("kube-controller-manager"),
        plain("kube-scheduler"),
        plain("kube-proxy"),
        plain("aggregator"),
    ];
    let node = |name: &String| {
        (
            name.clone(),
            format!("/O=system:nodes/CN=system:node:{name}"),
        )
    };
    clients.extend(nodes.iter().map(node));
    clients
}

fn server_names() -> String {
    let mut names = vec!["IP:127.0.0.1".to_owned(), format!("IP:{SERVICE_GATEWAY}")];
    names.extend(nodes_gateways().map(|address| format!("IP:{address}")));
    let service = ["", ".default", ".default.svc", ".default.svc.cluster.local"];
    names.extend(
        service
            .iter()
            .map(|suffix| format!("DNS:kubernetes{suffix}")),
    );
    names.push("DNS:localhost".to_owned());
    names.join(",")
}
