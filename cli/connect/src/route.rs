//! Reaches an app's shared instance, either with an API key or with a kubeconfig.

use std::{env, path::Path};

use anyhow::{Context, Result, anyhow, ensure};
use futures::{FutureExt, future::BoxFuture};
use http::{HeaderMap, HeaderValue, Uri};
use trilby_model::shared::key::{API_TOKEN, GRPC_ENDPOINT, HTTP_ENDPOINT, app_of_token};
use trilby_tunnel::{Hello, Link, Stream, Welcome};

use crate::{environment::Environment, flags::ClientFlags, port_forward::PortForward};

/// The way to an app's shared instance. The type does not implement `Debug`, because it may hold a
/// token.
pub struct Route(Kind);

enum Kind {
    Key(Key),
    PortForward(PortForward),
}

struct Key {
    url: Uri,
    token: HeaderValue,
    environment: Environment,
}

impl Route {
    /// Returns the route for an API key. `variable` returns the values in the key's Secret.
    ///
    /// # Errors
    /// Fails if a variable is missing or invalid.
    pub fn with_key(variable: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let read = |name| variable(name).with_context(|| format!("the API key has no {name}"));
        let [http, grpc, token] = [read(HTTP_ENDPOINT)?, read(GRPC_ENDPOINT)?, read(API_TOKEN)?];
        let url = http.parse::<Uri>().ok();
        let url = url.filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
        Ok(Self(Kind::Key(Key {
            url: url.with_context(|| format!("{HTTP_ENDPOINT} is not an http or https URL"))?,
            token: token
                .parse()
                .with_context(|| format!("{API_TOKEN} is invalid"))?,
            environment: vec![
                (HTTP_ENDPOINT, http),
                (GRPC_ENDPOINT, grpc),
                (API_TOKEN, token),
            ],
        })))
    }

    /// Returns the route that the flags and the environment select.
    pub(crate) async fn select(flags: &ClientFlags) -> Result<Self> {
        let read = |path: &Path| {
            trilby_files::read(path).with_context(|| format!("failed to read {}", path.display()))
        };
        let file = flags.env_file.as_deref().map(read).transpose()?;
        let variable = |name: &str| match &file {
            Some(text) => file_variable(text, name),
            None => env::var(name).ok(),
        };
        let token = variable(API_TOKEN).unwrap_or_default();
        match app_of_token(&token) {
            Some(app) if !flags.cluster.is_set() => {
                check_app(flags, app)?;
                Self::with_key(variable)
            }
            None if file.is_some() => Err(anyhow!(
                "--env-file has no API key in {API_TOKEN}; create the file with `trilby key env NAME`"
            )),
            _ => Ok(Self(Kind::PortForward(PortForward::new(flags).await?))),
        }
    }

    /// Returns the variables with which a process reaches the Dapr API, and a future that must run
    /// for as long as the process does.
    pub(crate) async fn environment(&self) -> Result<(Environment, BoxFuture<'_, Result<!>>)> {
        match &self.0 {
            Kind::Key(key) => Ok((key.environment.clone(), std::future::pending().boxed())),
            Kind::PortForward(forward) => {
                let (environment, serving) = forward.listen().await?;
                Ok((environment, serving.boxed()))
            }
        }
    }

    /// Opens a tunnel. If the instance refuses it, the error is a [`trilby_tunnel::Refusal`].
    pub(crate) async fn open(&self, hello: &Hello) -> Result<(Link, Welcome)> {
        let mut headers = HeaderMap::new();
        let (connection, url): (Box<dyn Stream>, _) = match &self.0 {
            Kind::Key(Key { url, token, .. }) => {
                headers.insert("dapr-api-token", token.clone());
                let opened = trilby_k8s::open_connection(url)
                    .await
                    .map_err(|error| anyhow!(error));
                let opened = opened.map_err(|error| connect_error(url, error))?;
                (Box::new(opened), url.clone())
            }
            Kind::PortForward(forward) => {
                headers.insert("dapr-api-token", forward.token.parse()?);
                let opened = forward.open(&hello.connected).await?;
                (opened, Uri::from_static("http://localhost"))
            }
        };
        Ok(trilby_tunnel::open(connection, &url, headers, hello).await?)
    }
}

fn connect_error(url: &Uri, error: anyhow::Error) -> anyhow::Error {
    let is_untrusted = format!("{error:#}").contains("UnknownIssuer");
    let remedy = if is_untrusted {
        " (for a private CA, set SSL_CERT_FILE)"
    } else {
        ""
    };
    error.context(format!("failed to connect to {url}{remedy}"))
}

/// Checks that a key belongs to the app that the user named.
fn check_app(flags: &ClientFlags, (namespace, app_id): (&str, &str)) -> Result<()> {
    let is_namespace = flags
        .namespace
        .as_ref()
        .is_none_or(|named| named == namespace);
    ensure!(
        is_namespace && app_id == flags.app.app_id(),
        "the API key belongs to app {app_id} in namespace {namespace}; name that app, or use \
         another key"
    );
    Ok(())
}

/// Returns a variable from a file with lines of the form `NAME=value` or `export NAME='value'`.
fn file_variable(text: &str, name: &str) -> Option<String> {
    let lines = text
        .lines()
        .map(|line| line.trim().trim_start_matches("export "));
    let mut values = lines.filter_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    Some(values.next_back()?.trim_matches(['"', '\'']).to_owned())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("A=1\r\nAB=2", Some("1"))]
    #[case("export A='x=y'", Some("x=y"))]
    #[case("# A=1\nAB=2", None)]
    fn reads_variable_from_file(#[case] text: &str, #[case] expected: Option<&str>) {
        assert_eq!(file_variable(text, "A").as_deref(), expected);
    }
}
