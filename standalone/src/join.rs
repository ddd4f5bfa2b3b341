//! How the keys of one machine get to another, in the way of `kubeadm init --upload-certs`.
//!
//! A join token is a key of AES-GCM. The first machine keeps its own keys encrypted by it, under the token's
//! digest, and serves them for a day. The token is neither stored nor sent.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use axum::{
    Router,
    extract::{self, ConnectInfo},
    http::StatusCode,
    routing::get,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::{command_lines::credentials, private, probe};

/// All others in the folder of certificates are made of these.
const FILES: [&str; 4] = ["tokens.key", "issuer.key", "issuer.crt", "ca.crt"];
/// Of the files that are served.
const EXTENSION: &str = "join";
const LIFETIME: Duration = Duration::from_hours(24);

/// The contents of [`FILES`].
type Keys = Zeroizing<[Vec<u8>; FILES.len()]>;

/// Makes a token for the keys of this machine.
pub(crate) fn create_token(data: &Path) -> Result<String> {
    let token = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    let encrypted = encrypt(&token, &read(&credentials(data))?)?;
    let files = fs::read_dir(data)?.flatten().map(|it| it.path());
    let served = files.filter(|it| it.extension().is_some_and(|it| it == EXTENSION));
    served
        .filter(|it| !is_current(it))
        .try_for_each(fs::remove_file)?;
    private::write(&file(data, &digest(&token)), &encrypted)?;
    Ok(token)
}

/// For the port of health.
pub(crate) fn routes(data: PathBuf) -> Router {
    let serve = async move |ConnectInfo::<SocketAddr>(caller), extract::Path::<String>(digest)| {
        let keys = encrypted(&data, &digest).ok_or(StatusCode::NOT_FOUND);
        keys.inspect(|_| tracing::info!(%caller, "a machine that joins has fetched the keys"))
    };
    Router::new().route("/join/{digest}", get(serve))
}

/// Replaces the keys of this machine by those of another.
pub(crate) async fn join(data: &Path, host: &str, port: u16, token: &str) -> Result<()> {
    let key = key(token)?;
    let answer = probe::get(host, port, &format!("/join/{}", digest(token))).await?;
    ensure!(
        answer.status().is_success(),
        "{host} does not know this token, or it is older than a day: `trilby join-token` there prints a new one"
    );
    let keys = decrypt(&key, answer.into_body().into());
    let keys = keys.with_context(|| format!("the answer of {host} does not fit this token"))?;
    replace(&credentials(data), &keys)
}

fn encrypted(data: &Path, digest: &str) -> Option<Vec<u8>> {
    let is_digest = digest.bytes().all(|it| it.is_ascii_hexdigit());
    let file = is_digest.then(|| file(data, digest));
    fs::read(file.filter(|it| is_current(it))?).ok()
}

fn file(data: &Path, digest: &str) -> PathBuf {
    data.join(format!("{digest}.{EXTENSION}"))
}

fn digest(token: &str) -> String {
    format!("{:x}", Sha256::digest(token))
}

fn is_current(file: &Path) -> bool {
    let written = fs::metadata(file).and_then(|it| it.modified());
    written.is_ok_and(|it| it.elapsed().unwrap_or_default() < LIFETIME)
}

fn read(folder: &Path) -> Result<Keys> {
    let mut keys = Keys::default();
    for (file, content) in FILES.map(|it| folder.join(it)).iter().zip(&mut *keys) {
        let reading = || {
            format!(
                "read {}, which trilby server makes for itself and root",
                file.display()
            )
        };
        *content = fs::read(file).with_context(reading)?;
    }
    Ok(keys)
}

/// Those from before are kept beside them, in case it was the wrong machine.
fn replace(folder: &Path, keys: &Keys) -> Result<()> {
    private::create_folder(folder)?;
    let old = format!("{}.old", process::now().as_second());
    for (file, content) in FILES.map(|it| folder.join(it)).iter().zip(&**keys) {
        if fs::read(file).is_ok_and(|it| it != *content) {
            // Not renamed: a sentry that misses its files makes another CA.
            fs::hard_link(file, file.with_added_extension(&old))?;
        }
        private::write(file, content)?;
    }
    Ok(())
}

fn key(token: &str) -> Result<LessSafeKey> {
    let bytes = URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
    let key = UnboundKey::new(&AES_256_GCM, &bytes).map(LessSafeKey::new);
    key.map_err(|_| anyhow!("standard input has no token as `trilby join-token` prints it"))
}

/// Each key encrypts once.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

fn encrypt(token: &str, keys: &Keys) -> Result<Vec<u8>> {
    let mut text = serde_json::to_vec(&**keys)?;
    key(token)?.seal_in_place_append_tag(nonce(), Aad::empty(), &mut text)?;
    Ok(text)
}

fn decrypt(key: &LessSafeKey, text: Vec<u8>) -> Option<Keys> {
    let mut text = Zeroizing::new(text);
    let text = key.open_in_place(nonce(), Aad::empty(), &mut text).ok()?;
    serde_json::from_slice(text).ok().map(Zeroizing::new)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn keys_are_for_who_has_the_token_and_for_a_day() {
        let (data, keys) = (
            tempfile::tempdir().unwrap(),
            Keys::new(FILES.map(Vec::from)),
        );
        let data = data.path();
        replace(&credentials(data), &keys).unwrap();
        let [token, other] = [(); 2].map(|()| create_token(data).unwrap());
        let digest = digest(&token);
        let served = encrypted(data, &digest).unwrap();
        assert_eq!(decrypt(&key(&other).unwrap(), served.clone()), None);
        assert_eq!(decrypt(&key(&token).unwrap(), served), Some(keys));
        assert_eq!(encrypted(&credentials(data), &format!("../{digest}")), None);

        let stored = fs::File::open(file(data, &digest)).unwrap();
        stored.set_modified(SystemTime::now() - LIFETIME).unwrap();
        assert_eq!(encrypted(data, &digest), None);
        create_token(data).unwrap();
        assert!(!file(data, &digest).exists());
    }
}
