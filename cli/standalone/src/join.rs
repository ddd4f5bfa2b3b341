//! Gives a joining host the keys of the control plane, or the credential of an app host.
//!
//! The existing host stores each join token until the token is used or expires. The token is never
//! sent over the network. The hosts use the token only to authenticate the [`exchange`], which
//! transfers the encrypted keys.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use axum::{
    Router,
    extract::{self, ConnectInfo},
    routing::get,
};
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use crate::{
    app_host::{Credential, Grant, Issuer, Permit},
    command_lines::credentials,
    exchange::{self, Token},
    private,
};

/// The files that are copied to a joining host. All other files in the credentials directory are
/// derived from these files.
const FILES: [&str; 5] = [
    "tokens.key",
    "tokens.jwks",
    "issuer.key",
    "issuer.crt",
    "ca.crt",
];
/// Extension of the files that hold unused tokens.
const EXTENSION: &str = "join";
const LIFETIME: Duration = Duration::from_hours(24);

/// The contents of [`FILES`].
#[derive(Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct Keys([Vec<u8>; FILES.len()]);

impl Drop for Keys {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

/// What a joining host receives.
#[derive(Deserialize, Serialize)]
#[serde(untagged)]
pub(crate) enum Membership {
    Server(Keys),
    AppHost(Credential),
}

/// Creates a join token. The token lets one other host fetch the keys of this host, or the credential
/// for `permit`.
pub(crate) fn create_token(data: &Path, permit: Option<Permit>) -> Result<String> {
    // Reports missing keys here, and not later on the joining host.
    read(&credentials(data))?;
    let files = fs::read_dir(data)?.flatten().map(|entry| entry.path());
    let tokens = files.filter(|file| file.extension().is_some_and(|found| found == EXTENSION));
    tokens
        .filter(|file| !is_current(file))
        .try_for_each(fs::remove_file)?;
    let token = Token::generate();
    let mut lines = vec![token.encode()];
    if let Some(permit) = permit {
        lines.push(serde_json::to_string(&Grant::new(data, permit)?)?);
    }
    private::write(&file(data, &token.id()), lines.join("\n").as_bytes())?;
    Ok(token.encode())
}

/// Returns the join endpoint, which is served on the health port.
pub(crate) fn routes(issuer: Issuer) -> Router {
    let serve = async move |ConnectInfo::<SocketAddr>(caller),
                            extract::Path::<(String, String)>((id, request))| {
        exchange::handle(caller, move || redeem(&issuer, caller, &id, &request)).await
    };
    Router::new().route("/join/{id}/{request}", get(serve))
}

/// Redeems a join token at the remote `host`.
pub(crate) async fn fetch(host: &str, port: u16, token: &str) -> Result<Membership> {
    let token = Token::decode(token).context(
        "standard input does not contain a valid join token; create one with `trilby server join-token`",
    )?;
    let path = format!("/join/{}", token.id());
    token.fetch(host, port, &path).await?.with_context(|| {
        format!(
            "{host} rejected the token: it is unknown, used, revoked or older than a day, or the \
             hosts run different versions; run `trilby server join-token` on {host} for a new one"
        )
    })
}

/// Makes this host a server or an app host. `host` is the address of the server that it has joined.
pub(crate) fn install(data: &Path, host: &str, membership: Membership) -> Result<()> {
    match membership {
        Membership::Server(keys) => {
            replace(&credentials(data), &keys)?;
            let credential = Credential::file(data);
            if credential.exists() {
                fs::remove_file(credential)?;
            }
            Ok(())
        }
        Membership::AppHost(mut credential) => {
            ensure!(
                !credential.has_issuer_keys(data),
                "the token is for an app host, but this host has the keys of a server; run `trilby \
                 server join` on the app host, with a new token"
            );
            if credential.servers.hosts.is_empty() {
                credential.servers.hosts.push(host.to_owned());
            }
            credential.write(data)
        }
    }
}

/// Consumes the token with this ID and returns the encrypted membership. If the request does not prove
/// that the client knows the token, the token stays unused.
fn redeem(issuer: &Issuer, caller: SocketAddr, id: &str, request: &str) -> Result<Vec<u8>> {
    ensure!(
        id.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "invalid token ID"
    );
    let file = file(&issuer.data, id);
    ensure!(is_current(&file), "unknown or expired token");
    let text = Zeroizing::new(fs::read_to_string(&file)?);
    let mut lines = text.lines();
    let token = lines.next().and_then(Token::decode);
    let token = token.context("invalid token file")?;
    let grant: Option<Grant> = lines.next().map(serde_json::from_str).transpose()?;
    token.serve(request, || {
        // Of concurrent requests, only one succeeds in removing the file.
        fs::remove_file(&file)?;
        if let Some(grant) = grant {
            let host = grant.permit.host.clone();
            let credential = issuer.admit(grant)?;
            tracing::info!(%caller, host, "admitted an app host");
            return Ok(Membership::AppHost(credential));
        }
        tracing::info!(%caller, "sent the keys to a joining host");
        read(&credentials(&issuer.data)).map(Membership::Server)
    })
}

fn file(data: &Path, id: &str) -> PathBuf {
    data.join(format!("{id}.{EXTENSION}"))
}

fn is_current(file: &Path) -> bool {
    let written = fs::metadata(file).and_then(|metadata| metadata.modified());
    written.is_ok_and(|modified| modified.elapsed().unwrap_or_default() < LIFETIME)
}

fn read(folder: &Path) -> Result<Keys> {
    let mut keys = Keys::default();
    for (file, content) in FILES.map(|name| folder.join(name)).iter().zip(&mut keys.0) {
        let reading = || {
            format!(
                "failed to read {}; trilby server creates this file, and only its user and root \
                 can read it",
                file.display()
            )
        };
        *content = fs::read(file).with_context(reading)?;
    }
    Ok(keys)
}

/// Writes `keys` to `folder`. A file that differs or cannot be read is first backed up in the same
/// directory. The backup helps if the user joined the wrong host.
fn replace(folder: &Path, keys: &Keys) -> Result<()> {
    private::create_folder(folder)?;
    let old = format!("{}.old", trilby_runtime::now().as_second());
    for (file, content) in FILES.map(|name| folder.join(name)).iter().zip(&keys.0) {
        if file.exists() && !fs::read(file).is_ok_and(|existing| existing == *content) {
            // Link instead of renaming, because sentry generates a new CA if its files are missing.
            fs::hard_link(file, file.with_added_extension(&old))?;
        }
        private::write(file, content)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::{app_host::Servers, testing::Server};

    fn issue(server: &Server, permit: Option<Permit>) -> Token {
        Token::decode(&create_token(&server.issuer.data, permit).unwrap()).unwrap()
    }

    async fn redeem(server: &Server, id: &str, token: &Token) -> Option<Membership> {
        let Servers { healthz_port, .. } = server.issuer.servers;
        let path = format!("/join/{id}");
        token.fetch("127.0.0.1", healthz_port, &path).await.unwrap()
    }

    #[tokio::test]
    async fn a_token_works_once() {
        let server = Server::start().await;
        let token = issue(&server, None);
        let keys = read(&credentials(&server.issuer.data)).unwrap();
        let first = redeem(&server, &token.id(), &token).await;
        assert!(matches!(first, Some(Membership::Server(fetched)) if fetched == keys));
        assert!(redeem(&server, &token.id(), &token).await.is_none());
    }

    #[tokio::test]
    async fn the_token_of_an_app_host_fetches_no_keys_and_revokes_unused_ones() {
        let server = Server::start().await;
        let permit = Permit {
            host: "vm4".into(),
            apps: vec!["orders".parse().unwrap()],
        };
        let unused = issue(&server, Some(permit.clone()));
        let token = issue(&server, Some(permit));
        let fetched = redeem(&server, &token.id(), &token).await;
        assert!(matches!(fetched, Some(Membership::AppHost(_))));
        let on_server = install(&server.issuer.data, "127.0.0.1", fetched.unwrap());
        assert!(
            on_server
                .unwrap_err()
                .to_string()
                .contains("keys of a server")
        );
        assert!(redeem(&server, &unused.id(), &unused).await.is_none());
    }

    #[tokio::test]
    async fn the_id_alone_neither_fetches_keys_nor_consumes_the_token() {
        let server = Server::start().await;
        let token = issue(&server, None);
        let guess = Token::generate();
        assert!(redeem(&server, &token.id(), &guess).await.is_none());
        assert!(redeem(&server, &token.id(), &token).await.is_some());
    }

    #[tokio::test]
    async fn the_id_cannot_be_a_path() {
        let server = Server::start().await;
        let token = issue(&server, None);
        let path = format!("certificates%2F..%2F{}", token.id());
        assert!(redeem(&server, &path, &token).await.is_none());
    }

    #[tokio::test]
    async fn a_token_expires_after_a_day() {
        let server = Server::start().await;
        let token = issue(&server, None);
        let file = file(&server.issuer.data, &token.id());
        let stored = fs::File::open(&file).unwrap();
        stored.set_modified(SystemTime::now() - LIFETIME).unwrap();
        assert!(redeem(&server, &token.id(), &token).await.is_none());
        issue(&server, None);
        assert!(!file.exists());
    }
}
