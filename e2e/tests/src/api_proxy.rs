//! Sends requests to the API server through `kubectl proxy`. Starting kubectl for each request
//! would cost 0.1 s of CPU time.

use std::{
    io::{BufRead, BufReader, Read, Write},
    os::unix::{fs::PermissionsExt, net::UnixStream},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Result, ensure};
use tempfile::TempDir;
use trilby_test_process::Process;

/// Read timeout for a response. Some requests make an app run a load test, so the timeout is longer
/// than the longest load test.
const RESPONSE_TIMEOUT: Duration = Duration::from_mins(5);

/// A running `kubectl proxy`. Anyone who can reach the proxy gets the user's cluster permissions.
/// The proxy's socket is therefore in a folder that only the user can access.
#[derive(Debug)]
pub(crate) struct ApiProxy {
    _kubectl: Process,
    folder: TempDir,
}

// === impl ApiProxy ===

impl ApiProxy {
    /// Starts the proxy and waits until it is listening.
    pub(crate) fn start(mut kubectl: Command) -> Result<Self> {
        let mut folder = tempfile::Builder::new();
        let folder = folder
            .permissions(PermissionsExt::from_mode(0o700))
            .tempdir()?;
        kubectl.args(["proxy", "--unix-socket"]);
        kubectl.arg(folder.path().join("socket"));
        let mut kubectl = Process::spawn(kubectl.stdout(Stdio::piped()).stderr(Stdio::null()))?;
        let stdout = kubectl.take_stdout()?;
        let length = BufReader::new(stdout).read_line(&mut String::new())?;
        ensure!(
            length > 0,
            "kubectl proxy exited; check the connection with `kubectl version`"
        );
        Ok(Self {
            _kubectl: kubectl,
            folder,
        })
    }

    /// Sends a GET request, or a POST request if there is a body, and returns the response body.
    /// Uses HTTP/1.0 so that the response is not chunked.
    pub(crate) fn request(&self, path: &str, body: Option<&str>) -> Result<String> {
        let (method, body) = body.map_or(("GET", ""), |body| ("POST", body));
        let mut stream = UnixStream::connect(self.folder.path().join("socket"))?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        let length = body.len();
        let mut response = String::new();
        write!(
            stream,
            "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}"
        )?;
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        let status = head.lines().next().unwrap_or_default();
        ensure!(status.starts_with("HTTP/1.0 2"), "{path}: {status} {body}");
        Ok(body.to_owned())
    }
}
