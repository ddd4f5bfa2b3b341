//! Requests to the API server by `kubectl proxy`: to start kubectl for each takes a tenth of a second of a processor.

use std::{
    io::{BufRead, BufReader, Read, Write},
    os::unix::{fs::PermissionsExt, net::UnixStream},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

/// Longer than any load that an application is asked for.
const ANSWER_TIMEOUT: Duration = Duration::from_mins(5);

/// It acts with the user's rights, so its socket is in a folder that nobody else may enter.
#[derive(Debug)]
pub(crate) struct ApiProxy {
    kubectl: Child,
    folder: TempDir,
}

// === impl ApiProxy ===

impl ApiProxy {
    /// Returns when it listens.
    pub(crate) fn start(mut kubectl: Command) -> Result<Self> {
        let mut folder = tempfile::Builder::new();
        let folder = folder
            .permissions(PermissionsExt::from_mode(0o700))
            .tempdir()?;
        kubectl.args(["proxy", "--unix-socket"]);
        kubectl.arg(folder.path().join("socket"));
        let kubectl = kubectl.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut proxy = Self {
            kubectl: kubectl.context("start kubectl")?,
            folder,
        };
        let said = proxy
            .kubectl
            .stdout
            .take()
            .context("kubectl has no output")?;
        let length = BufReader::new(said).read_line(&mut String::new())?;
        ensure!(length > 0, "kubectl proxy ended; try `kubectl version`");
        Ok(proxy)
    }

    /// GET, or POST if there is a body. With HTTP/1.0 no answer comes in chunks.
    pub(crate) fn request(&self, path: &str, body: Option<&str>) -> Result<String> {
        let (method, body) = body.map_or(("GET", ""), |body| ("POST", body));
        let mut stream = UnixStream::connect(self.folder.path().join("socket"))?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        let (length, mut answer) = (body.len(), String::new());
        write!(
            stream,
            "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}"
        )?;
        stream.read_to_string(&mut answer)?;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
        let status = head.lines().next().unwrap_or_default();
        ensure!(status.starts_with("HTTP/1.0 2"), "{path}: {status} {body}");
        Ok(body.to_owned())
    }
}

impl Drop for ApiProxy {
    fn drop(&mut self) {
        // Ended already, or ends now; there is nothing else to do about it.
        let _ = self.kubectl.kill();
        let _ = self.kubectl.wait();
    }
}
