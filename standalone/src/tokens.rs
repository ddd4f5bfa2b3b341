//! Tokens by which the processes of a machine prove to sentry who they are, and the key that signs them.

use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
};

use anyhow::{Context, Result};
use config::GoDuration;
use identity_core::{TrustDomain, Workload};
use sentry::random::SystemRandom;
use sentry_core::{
    generate,
    jwt::{self, Options, Signer},
};
use serde_json::json;
use zeroize::Zeroizing;

use crate::{
    command_lines::{configuration, credentials, token_file},
    private::write,
};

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

/// A machine whose disk is full starts with the files of its last start.
fn refresh(file: &Path, text: &str) -> Result<()> {
    let is_full = |error: &io::Error| error.kind() == ErrorKind::StorageFull;
    match write(file, text.as_bytes()) {
        Err(error) if error.downcast_ref().is_some_and(is_full) && file.exists() => Ok(()),
        written => written,
    }
}
