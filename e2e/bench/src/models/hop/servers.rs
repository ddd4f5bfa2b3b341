//! Starts the two peers and their backends on loopback.

use std::{
    fs,
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use tempfile::TempDir;
use trilby_test_process::{CommandLine, Process, free_ports, until};

use super::protocol::{self, Protocol, TOKEN};
use crate::poll::DEADLINE;

/// The files that the servers and the client read.
pub(super) struct Files {
    folder: TempDir,
    /// The certificate and its key, in PEM format.
    certificate: PathBuf,
    token: PathBuf,
    /// The body of all requests and responses. nghttpd finds it by the path of the gRPC method.
    pub(super) message: PathBuf,
}

/// A process that listens on a loopback port.
pub(super) struct Server {
    pub(super) process: Process,
    pub(super) port: u16,
}

// === impl Files ===

impl Files {
    pub(super) fn create() -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let signed = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
        let pem = signed.cert.pem() + &signed.signing_key.serialize_pem();
        Ok(Self {
            certificate: write(&folder, "certificate.pem", pem)?,
            token: write(&folder, "token", TOKEN)?,
            message: write(&folder, Protocol::Grpc.path(), protocol::message())?,
            folder,
        })
    }

    fn haproxy(&self, name: &str, config: &str, port: u16) -> Result<Command> {
        let mut command = Command::new("/usr/sbin/haproxy");
        command.arg("-f").arg(write(&self.folder, name, config)?);
        command.env("PORT", port.to_string());
        Ok(command)
    }
}

fn write(folder: &TempDir, name: &str, content: impl AsRef<[u8]>) -> Result<PathBuf> {
    let file = folder.path().join(name);
    fs::create_dir_all(file.parent().unwrap_or(folder.path()))?;
    fs::write(&file, content)?;
    Ok(file)
}

// === impl Server ===

impl Server {
    /// Starts the server that takes the place of daprd.
    pub(super) fn backend(files: &Files, protocol: Protocol) -> Result<Self> {
        let [port] = free_ports()?;
        let mut command = match protocol {
            Protocol::Http1 => {
                let mut haproxy =
                    files.haproxy("backend.cfg", include_str!("backend.cfg"), port)?;
                haproxy.env("MESSAGE", &files.message);
                haproxy
            }
            // HAProxy cannot generate trailers.
            Protocol::Grpc => {
                let mut nghttpd = Command::new("/usr/sbin/nghttpd");
                nghttpd.args(["--no-tls", "--address=127.0.0.1", "--no-content-length"]);
                nghttpd.args(["--trailer=grpc-status: 0", "--htdocs"]);
                nghttpd.arg(files.folder.path()).arg(port.to_string());
                nghttpd
            }
        };
        Self::start(&mut command, files, port)
    }

    /// Starts the proxy. Its port for the HTTP API forwards gRPC in the same way as its other port.
    pub(super) fn proxy(program: &Path, files: &Files, backend: &Self) -> Result<Self> {
        let [port] = free_ports()?;
        let arguments = CommandLine::default()
            .flag("guard-listen-address", Ipv4Addr::LOCALHOST)
            .flag("http-port", port)
            .flag("grpc-port", 0)
            .flag("daprd-http-port", backend.port)
            .flag("tls-cert-file", files.certificate.display())
            .flag("tls-key-file", files.certificate.display())
            .flag("api-token-file", files.token.display())
            .monitoring_ports(0, 0)
            .local_monitoring();
        let mut command = Command::new(program);
        Self::start(command.env_clear().args(arguments), files, port)
    }

    pub(super) fn haproxy(files: &Files, protocol: Protocol, backend: &Self) -> Result<Self> {
        let [port] = free_ports()?;
        let backend_protocol = match protocol {
            Protocol::Http1 => "h1",
            Protocol::Grpc => "h2",
        };
        let mut command = files.haproxy("peer.cfg", include_str!("peer.cfg"), port)?;
        command
            .env("CERTIFICATE", &files.certificate)
            .env("TOKEN", TOKEN)
            .env("BACKEND_PORT", backend.port.to_string())
            .env("BACKEND_PROTOCOL", backend_protocol);
        Self::start(&mut command, files, port)
    }

    fn start(command: &mut Command, files: &Files, port: u16) -> Result<Self> {
        let log = files.folder.path().join(format!("{port}.log"));
        let mut process = Process::start(command, &log)?;
        until("the server listens", DEADLINE, || {
            process.check_alive()?;
            Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok())
        })?;
        Ok(Self { process, port })
    }
}
