//! Copies the keys of an existing control plane host to a new host that joins the control plane.
//!
//! The existing host stores each join token until the token is used or expires. The token is never
//! sent over the network. The hosts use the token only to authenticate the [`exchange`], which
//! transfers the encrypted keys.

mod exchange;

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
    http::StatusCode,
    routing::get,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use zeroize::Zeroizing;

use crate::{command_lines::credentials, private, probe};
use exchange::{Client, Token};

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
type Keys = Zeroizing<[Vec<u8>; FILES.len()]>;

/// Creates a join token. The token lets one other host fetch the keys of this host.
pub(crate) fn create_token(data: &Path) -> Result<String> {
    // Reports missing keys here, and not later on the joining host.
    read(&credentials(data))?;
    let files = fs::read_dir(data)?.flatten().map(|entry| entry.path());
    let tokens = files.filter(|file| file.extension().is_some_and(|found| found == EXTENSION));
    tokens
        .filter(|file| !is_current(file))
        .try_for_each(fs::remove_file)?;
    let token = Token::generate();
    private::write(&file(data, &token.id()), token.encode().as_bytes())?;
    Ok(token.encode())
}

/// Returns the join endpoint, which is served on the health port.
pub(crate) fn routes(data: PathBuf) -> Router {
    let serve = async move |ConnectInfo::<SocketAddr>(caller),
                            extract::Path::<(String, String)>((id, request))| {
        let request = URL_SAFE_NO_PAD.decode(request).unwrap_or_default();
        redeem(&data, &id, &request)
            .inspect(|_| tracing::info!(%caller, "sent the keys to a joining host"))
            .inspect_err(|error| tracing::debug!(%caller, "rejected a join request: {error:#}"))
            .map_err(|_| StatusCode::NOT_FOUND)
    };
    Router::new().route("/join/{id}/{request}", get(serve))
}

/// Fetches the keys of the remote `host` and installs them in place of the local keys.
pub(crate) async fn join(data: &Path, host: &str, port: u16, token: &str) -> Result<()> {
    let token = Token::decode(token);
    let token = token.context(
        "standard input does not contain a valid join token; create one with `trilby server join-token`",
    )?;
    let client = Client::new(&token)?;
    let request = URL_SAFE_NO_PAD.encode(client.request());
    let response = probe::get(host, port, &format!("/join/{}/{request}", token.id())).await?;
    ensure!(
        response.status().is_success(),
        "{host} rejected the token: it is unknown, already used or older than a day, or the hosts \
         run different versions; run `trilby server join-token` on {host} for a new one"
    );
    let keys = client.finish(response.body());
    let keys = keys.with_context(|| format!("failed to authenticate the response of {host}"))?;
    replace(
        &credentials(data),
        &Keys::new(serde_json::from_slice(&keys)?),
    )
}

/// Consumes the token with this ID and returns the encrypted keys. If the request does not prove
/// that the client knows the token, the token stays unused.
fn redeem(data: &Path, id: &str, request: &[u8]) -> Result<Vec<u8>> {
    ensure!(
        id.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "invalid token ID"
    );
    let file = file(data, id);
    ensure!(is_current(&file), "unknown or expired token");
    let token = Token::decode(&fs::read_to_string(&file)?).context("invalid token file")?;
    let keys = Zeroizing::new(serde_json::to_vec(&*read(&credentials(data))?)?);
    let response = token.respond(request, &keys)?;
    // Of concurrent requests, only one succeeds in removing the file.
    fs::remove_file(&file)?;
    Ok(response)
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
    for (file, content) in FILES.map(|name| folder.join(name)).iter().zip(&mut *keys) {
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
    for (file, content) in FILES.map(|name| folder.join(name)).iter().zip(&**keys) {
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

    use tempfile::TempDir;

    use super::*;

    /// Creates a host that has keys. Returns the host's data directory and a join token.
    fn host() -> (TempDir, Token) {
        let data = tempfile::tempdir().unwrap();
        replace(&credentials(data.path()), &Keys::new(FILES.map(Vec::from))).unwrap();
        let token = Token::decode(&create_token(data.path()).unwrap()).unwrap();
        (data, token)
    }

    fn fetch(data: &Path, id: &str, token: &Token) -> Option<[Vec<u8>; FILES.len()]> {
        let client = Client::new(token).unwrap();
        let response = redeem(data, id, &client.request()).ok()?;
        Some(serde_json::from_slice(&client.finish(&response).unwrap()).unwrap())
    }

    #[test]
    fn a_token_works_once() {
        let (data, token) = host();
        assert_eq!(
            fetch(data.path(), &token.id(), &token),
            Some(FILES.map(Vec::from))
        );
        assert_eq!(fetch(data.path(), &token.id(), &token), None);
    }

    #[test]
    fn the_id_alone_neither_fetches_keys_nor_consumes_the_token() {
        let (data, token) = host();
        assert_eq!(fetch(data.path(), &token.id(), &Token::generate()), None);
        assert!(fetch(data.path(), &token.id(), &token).is_some());
    }

    #[test]
    fn the_id_cannot_be_a_path() {
        let (data, token) = host();
        let path = format!("certificates/../{}", token.id());
        assert_eq!(fetch(data.path(), &path, &token), None);
    }

    #[test]
    fn a_token_expires_after_a_day() {
        let (data, token) = host();
        let file = file(data.path(), &token.id());
        let stored = fs::File::open(&file).unwrap();
        stored.set_modified(SystemTime::now() - LIFETIME).unwrap();
        assert_eq!(fetch(data.path(), &token.id(), &token), None);
        create_token(data.path()).unwrap();
        assert!(!file.exists());
    }
}
