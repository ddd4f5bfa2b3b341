//! Tokens by which the processes of a machine prove to sentry who they are, and the key that signs them.

use std::{
    fs,
    io::{self, ErrorKind, Write},
    os::unix::fs::{MetadataExt, fchown},
    path::Path,
};

use anyhow::{Context, Result};
use config::GoDuration;
use identity_core::{TrustDomain, Workload};
use rustix::process::geteuid;
use sentry::random::SystemRandom;
use sentry_core::{
    generate,
    jwt::{self, Options, Signer},
};
use serde_json::json;
use tempfile::NamedTempFile;
use zeroize::Zeroizing;

use crate::command_lines::{configuration, credentials, token_file};

/// The namespace of the control plane.
const NAMESPACE: &str = "default";
/// The parts that need certificates of sentry, as it knows them.
const PARTS: [&str; 2] = ["dapr-placement", "dapr-scheduler"];
/// The tokens of these lie beside the key, and last as long: ten years.
const LIFETIME: GoDuration = GoDuration::from_secs(10 * 365 * 24 * 3600);

/// Signs tokens that the sentry of this machine believes.
pub(crate) struct Tokens {
    signer: Signer,
    trust_domain: TrustDomain,
}

/// Has sentry believe tokens alone, and gives the parts theirs.
///
/// # Errors
/// If the folder of certificates can't be written, or the trust domain is none.
pub(crate) fn prepare(data: &Path, trust_domain: &str) -> Result<()> {
    let tokens = Tokens::open(data, trust_domain, LIFETIME)?;
    refresh(&configuration(data), &tokens.configuration())?;
    for part in PARTS {
        let workload = Workload::new(tokens.trust_domain.clone(), NAMESPACE, part);
        refresh(&token_file(data, part), &tokens.issue(&workload)?)?;
    }
    Ok(())
}

// === impl Tokens ===

impl Tokens {
    /// With the key of this data, which is made if there is none. Tokens last for `ttl`.
    ///
    /// # Errors
    /// If the key can't be read or written, or the trust domain is none.
    pub(crate) fn open(data: &Path, trust_domain: &str, ttl: GoDuration) -> Result<Self> {
        let options = Options {
            algorithm: "RS256".parse()?,
            key_id: None,
            issuer: None,
            ttl,
            skew: GoDuration::from_secs(0),
        };
        let file = credentials(data).join("tokens.key");
        let parts = match fs::read(&file) {
            Ok(key) => jwt::complete(Zeroizing::new(key), &options)?,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let parts = jwt::generate(&options, &SystemRandom)?;
                write(&file, &parts.key)?;
                parts
            }
            Err(error) => return Err(error).with_context(|| format!("read {}", file.display())),
        };
        Ok(Self {
            signer: Signer::load(parts, options)?,
            trust_domain: trust_domain.parse().context("trust-domain")?,
        })
    }

    /// A token for a workload.
    ///
    /// # Errors
    /// If its names make no SPIFFE ID.
    pub(crate) fn issue(&self, workload: &Workload) -> Result<String> {
        let sentry = generate::sentry(&self.trust_domain, NAMESPACE).spiffe_id()?;
        let (id, now) = (workload.spiffe_id()?.to_string(), process::now());
        let audience = sentry.to_string();
        Ok(self.signer.sign(&id, &[&audience], now, &SystemRandom)?)
    }

    /// The Configuration of a sentry that believes these tokens and nothing else.
    fn configuration(&self) -> String {
        let validator = json!({"name": "jwks", "options": {"source": self.signer.key_set()}});
        json!({
            "apiVersion": "dapr.io/v1alpha1",
            "kind": "Configuration",
            "metadata": {"name": "daprsystem"},
            "spec": {"mtls": {"enabled": true, "tokenValidators": [validator]}},
        })
        .to_string()
    }
}

/// Replaces a file by one that only the folder's owner may read. A power cut leaves the old one or the new one, and a link that
/// the owner put there is not followed.
pub(crate) fn write(file: &Path, text: &[u8]) -> Result<()> {
    let folder = file.with_file_name(".");
    let written = NamedTempFile::new_in(&folder).and_then(|mut new| {
        if geteuid().is_root() {
            let owner = fs::metadata(&folder)?;
            fchown(&new, Some(owner.uid()), Some(owner.gid()))?;
        }
        new.write_all(text)?;
        new.as_file().sync_all()?;
        Ok(new.persist(file).map(drop)?)
    });
    written.with_context(|| format!("write {}", file.display()))
}

/// A machine whose disk is full starts with the files of its last start.
fn refresh(file: &Path, text: &str) -> Result<()> {
    let is_full = |error: &io::Error| error.kind() == ErrorKind::StorageFull;
    match write(file, text.as_bytes()) {
        Err(error) if error.downcast_ref().is_some_and(is_full) && file.exists() => Ok(()),
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Root writes tokens to folders of apps.
    #[test]
    fn a_link_is_replaced_and_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [token, other] = ["token", "other"].map(|it| folder.path().join(it));
        fs::write(&other, "old").unwrap();
        std::os::unix::fs::symlink(&other, &token).unwrap();
        write(&token, b"new").unwrap();
        assert_eq!(
            [token, other].map(|it| fs::read_to_string(it).unwrap()),
            ["new", "old"]
        );
    }
}
