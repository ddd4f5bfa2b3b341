//! Times the start of `trilby console`, and each of its pages.

use std::{fs, path::Path, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{Request, header::ACCEPT};
use http_body_util::{BodyExt, Empty};
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::{Instant, timeout},
};
use trilby_net::http2::Windows;
use trilby_test_tools::ApiServer;

use crate::{
    figures::Figure,
    poll::{self, DEADLINE},
};

const HTML: &str = "text/html";
const JSON: &str = "application/json";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// All pages except those that search logs, jobs or workflows, whose time depends on other servers.
const PAGES: [&str; 20] = [
    "",
    "apps",
    "apps?q=app-1&sort=-app",
    "apps/crowd/app-1",
    "apps/crowd/app-1/calls",
    "apps/crowd/app-1/runtime",
    "graph",
    "workflows",
    "resources",
    "resources/components/crowd/broker",
    "control-plane",
    "trust",
    "actors",
    "jobs",
    "shared",
    "keys",
    "findings",
    "findings/NoApiToken",
    "rollout",
    "upgrade",
];

/// A client of a running console.
struct Browser {
    client: Client<HttpConnector, Empty<Bytes>>,
    /// The URL of the first page, with a trailing slash.
    root: String,
}

/// Starts a console, and loads each page twice as HTML and once as JSON. Writes the JSON to files
/// in `output`.
pub(super) async fn measure(
    program: &Path,
    server: &ApiServer,
    output: &Path,
) -> Result<Vec<Figure>> {
    let start = Instant::now();
    let mut command = Command::new(program);
    command.args(["console", "--no-browser", "--port=0"]);
    command.env("KUBECONFIG", server.kubeconfig());
    let mut console = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let stdout = console.stdout.take().context("the console has no output")?;
    let root = timeout(DEADLINE, BufReader::new(stdout).lines().next_line()).await??;
    let browser = Browser {
        client: Windows::CLIENT.client().build_http(),
        root: root.context("the console has printed no URL")?,
    };
    let is_checked = async || browser.is_checked().await;
    poll::until("the console has all findings", POLL_INTERVAL, is_checked).await?;
    let measure = "`trilby console`, until it shows all findings";
    let mut figures = vec![Figure::millis(measure, start.elapsed())];
    for page in PAGES {
        let mut body = Bytes::new();
        for (load, format) in [HTML, HTML, JSON].into_iter().enumerate() {
            let start = Instant::now();
            body = browser.get(page, format).await?;
            let measure = format!("Page `/{page}`: first / again / JSON#{load}");
            figures.push(Figure::millis(measure, start.elapsed()));
        }
        let file = format!("page_{}.json", page.replace('/', "_"));
        fs::write(output.join(file), body)?;
    }
    console.kill().await?;
    Ok(figures)
}

impl Browser {
    /// Returns true if the console has no warning about pending lists, and has a finding that needs
    /// all pods and workloads. Those are the slowest lists.
    async fn is_checked(&self) -> Result<bool> {
        let page: Value = serde_json::from_slice(&self.get("findings/NoScopes", JSON).await?)?;
        Ok(page["findings"].is_array() && page["notes"][0].is_null())
    }

    async fn get(&self, page: &str, format: &str) -> Result<Bytes> {
        let request = Request::get(format!("{}{page}", self.root)).header(ACCEPT, format);
        let exchange = async {
            let response = self.client.request(request.body(Empty::new())?).await?;
            let status = response.status();
            ensure!(status.is_success(), "the status is {status}");
            Ok(response.into_body().collect().await?.to_bytes())
        };
        let body = timeout(DEADLINE, exchange).await;
        let body = body.unwrap_or_else(|elapsed| Err(elapsed.into()));
        body.with_context(|| format!("failed to load the page /{page}"))
    }
}
