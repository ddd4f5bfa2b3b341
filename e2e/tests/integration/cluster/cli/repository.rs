//! A Helm repository on loopback that serves three charts: Trilby's, the console's and Dapr's. The
//! version of Trilby's chart is the image tag.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    thread,
};

use anyhow::{Context, Result};
use tempfile::TempDir;
use trilby_e2e::Install;
use trilby_test_process::output;
use trilby_test_tools::DaprRelease;

/// Version of Dapr's chart.
pub(super) const DAPR_VERSION: &str = "1.18.2";

/// Version of the console's chart. Without an explicit version, the `dapr` CLI would query GitHub.
pub(super) const DASHBOARD_VERSION: &str = "1.0.0";

/// A Helm repository that is served until the test process exits.
pub(super) struct Repository {
    pub(super) url: String,
    _folder: TempDir,
}

// === impl Repository ===

impl Repository {
    /// Packages the charts and starts serving them.
    pub(super) fn serve(install: &Install<'_>) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let url = format!("http://{}", listener.local_addr()?);
        let trilby_chart = install.workspace.join("charts/dapr");
        let dapr_chart = DaprRelease::Control.module(install.workspace)?.chart();
        let dashboard = trilby_chart.with_file_name("dapr-dashboard");
        let tag = &*install.images.tag;
        for (chart, version, tag) in [
            (trilby_chart, tag, tag),
            (dashboard, DASHBOARD_VERSION, tag),
            (dapr_chart, DAPR_VERSION, DAPR_VERSION),
        ] {
            let mut package = install.kube.helm(&["package"]);
            package.arg(chart);
            package.args(["--version", version, "--app-version", tag, "--destination"]);
            output(package.arg(folder.path()))?;
        }
        let mut index = install.kube.helm(&["repo", "index", "--url", &url]);
        output(index.arg(folder.path()))?;
        let served = folder.path().to_owned();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // Ignore errors, so that a client that disconnects does not affect the next one.
                let _ = respond(stream, &served);
            }
        });
        Ok(Self {
            url,
            _folder: folder,
        })
    }
}

fn respond(mut stream: TcpStream, folder: &Path) -> Result<()> {
    let mut lines = BufReader::new(stream.try_clone()?).lines();
    let request_line = lines.next().context("the client sent no request")??;
    while lines
        .next()
        .is_some_and(|line| line.is_ok_and(|line| !line.is_empty()))
    {}
    let name = request_line
        .split(' ')
        .nth(1)
        .and_then(|path| path.rsplit('/').next());
    let file: PathBuf = folder.join(name.unwrap_or_default());
    let (status, body) = match fs::read(file) {
        Ok(body) => ("200 OK", body),
        Err(_) => ("404 Not Found", Vec::new()),
    };
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    )?;
    stream.write_all(&body)?;
    Ok(())
}
