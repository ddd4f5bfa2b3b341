//! Verifies the certificate chain that a sidecar presents on its mTLS port.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{ChildStdout, Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use trilby_test_process::Process;

use crate::pod;
use crate::{Apps, Kube};

/// The sidecar's internal gRPC port, in `kubectl port-forward` syntax. The leading colon makes
/// kubectl choose a random local port.
const INTERNAL_PORT: &str = ":50002";

/// Returns the root certificates that sidecars currently receive, in PEM format.
///
/// # Errors
/// Fails if the `ConfigMap` `dapr-trust-bundle` is missing or has no `ca.crt`.
pub fn roots(kube: &Kube) -> Result<String> {
    let bundle = kube
        .control_plane()
        .json(&["get", "configmap", "dapr-trust-bundle"])?;
    let roots = bundle["data"]["ca.crt"].as_str();
    let roots = roots.context("ConfigMap dapr-trust-bundle has no ca.crt")?;
    Ok(roots.to_owned())
}

/// Verifies that the sidecar of `back` presents a certificate chain that leads to sentry's root.
///
/// # Errors
/// Fails if the sidecar presents no chain, or the chain does not verify against the root.
pub fn certificate_chain(apps: &Apps<'_>) -> Result<String> {
    let root = roots(apps.kube)?;
    let file = std::env::temp_dir().join(format!("trilby-root-{}.pem", std::process::id()));
    fs::write(&file, root)?;
    let forward = Forward::open(apps.kube, &pod(apps.kube, "back")?)?;
    let transcript = handshake(&forward.address, &file);
    fs::remove_file(&file)?;
    check_chain(&transcript?)
}

fn check_chain(transcript: &str) -> Result<String> {
    ensure!(
        transcript.contains("Verify return code: 0 (ok)"),
        "openssl failed to verify the certificate chain:\n{transcript}"
    );
    // After a rotation, the chain also contains cross-certificates: each root is signed by its
    // predecessor.
    let certificates = transcript.matches("BEGIN CERTIFICATE").count();
    ensure!(
        certificates >= 2,
        "the sidecar presented {certificates} certificates, expected at least a leaf and an issuer"
    );
    Ok(format!(
        "openssl verified a sidecar's chain of {certificates} certificates against sentry's root"
    ))
}

/// Runs `openssl s_client` and returns its output. The exit status is ignored, because the
/// handshake fails without a client certificate. The sidecar sends its certificate chain before
/// that failure.
fn handshake(address: &str, root: &Path) -> Result<String> {
    let mut openssl = Command::new("openssl");
    openssl.args([
        "s_client",
        "-connect",
        address,
        "-showcerts",
        "-alpn",
        "h2",
        "-CAfile",
    ]);
    openssl.arg(root).stdin(Stdio::null());
    let result = openssl.output().context("failed to start openssl")?;
    Ok(String::from_utf8_lossy(&result.stdout).into_owned())
}

/// A `kubectl port-forward` from a local port to a pod.
struct Forward {
    _kubectl: Process,
    /// The standard output of kubectl. The pipe must stay open, because kubectl exits if it cannot
    /// log a new connection.
    output: BufReader<ChildStdout>,
    address: String,
}

// === impl Forward ===

impl Forward {
    fn open(kube: &Kube, pod: &str) -> Result<Self> {
        let target = format!("pod/{pod}");
        let args = ["port-forward", &target, INTERNAL_PORT];
        let mut kubectl = Process::spawn(kube.kubectl(&args).stdout(Stdio::piped()))?;
        let output = BufReader::new(kubectl.take_stdout()?);
        let mut forward = Self {
            _kubectl: kubectl,
            output,
            address: String::new(),
        };
        forward.address = forward.read_address()?;
        Ok(forward)
    }

    /// Reads the local address from a line such as `Forwarding from 127.0.0.1:40000 -> 50002`.
    fn read_address(&mut self) -> Result<String> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        let address = line.split(' ').nth(2).map(ToOwned::to_owned);
        address.with_context(|| format!("unexpected output from kubectl port-forward: {line:?}"))
    }
}
