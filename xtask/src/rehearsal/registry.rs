//! Runs Debian's build of the CNCF Distribution registry on loopback.

use std::{fs, net::TcpStream, path::Path, process::Command, time::Duration};

use anyhow::{Result, bail};
use serde_json::json;
use trilby_test_process::{Process, free_ports, output, until};
use trilby_test_tools::{Progress, services};

const PROGRAM: &str = "/usr/bin/docker-registry";
const ACCEPT: &str =
    "Accept: application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json";

/// A registry without TLS and without authentication. It stops when it is dropped.
pub(super) struct Registry {
    _process: Process,
    /// The registry's address, as `127.0.0.1:PORT`.
    pub(super) address: String,
}

// === impl Registry ===

impl Registry {
    /// Starts an empty registry whose data and log are in `folder`.
    pub(super) fn start(folder: &Path) -> Result<Self> {
        services::install_disabled((PROGRAM, "docker-registry"), Progress)?;
        let [port] = free_ports()?;
        let address = format!("127.0.0.1:{port}");
        let configuration = json!({
            "version": "0.1",
            "http": {"addr": address},
            "storage": {"filesystem": {"rootdirectory": folder.join("registry")}},
        });
        let file = folder.join("registry.json");
        fs::write(&file, configuration.to_string())?;
        let mut serve = Command::new(PROGRAM);
        let registry = Self {
            _process: Process::start(serve.arg("serve").arg(file), &folder.join("registry.log"))?,
            address,
        };
        until("the registry listens", Duration::from_secs(30), || {
            Ok(TcpStream::connect(&registry.address).ok())
        })?;
        Ok(registry)
    }

    /// Returns the prefix of the release's repositories.
    pub(super) fn prefix(&self) -> String {
        format!("{}/trilby", self.address)
    }

    /// Returns true if `name`, in the form `ADDRESS/REPOSITORY:TAG`, exists.
    pub(super) fn has_tag(&self, name: &str) -> Result<bool> {
        let path = name.trim_start_matches(&self.address);
        let path = path.replace(':', "/manifests/");
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--max-time", "30", "--noproxy", "*"]);
        curl.args(["--output", "/dev/null", "--write-out", "%{http_code}"]);
        curl.args(["--header", ACCEPT]);
        match &*output(curl.arg(format!("http://{}/v2{path}", self.address)))? {
            "200" => Ok(true),
            "404" => Ok(false),
            status => bail!("failed to look up {name}: HTTP status {status}"),
        }
    }
}
