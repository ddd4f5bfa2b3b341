//! Tokens for authenticating to sentry, and the key that signs these tokens. The processes on a
//! host use the tokens.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};
use trilby_config::GoDuration;
use trilby_identity_core::{TrustDomain, Workload};
use trilby_sentry::random::SystemRandom;
use trilby_sentry_core::{
    generate,
    jwt::{self, Options, Signer},
    validator::jwks::Revocations,
};
use zeroize::Zeroizing;

use crate::{
    command_lines::{configuration, credentials, token_file, token_key_set},
    exchange::Token,
    private::write,
};

/// The namespace of the control plane.
const NAMESPACE: &str = "default";
/// Trust domain that daprd uses unless its Configuration sets another one.
const APP_TRUST_DOMAIN: &str = "public";
/// App IDs of the control plane services that request certificates from sentry.
const SERVICES: [&str; 2] = ["dapr-placement", "dapr-scheduler"];
/// Lifetime of the control plane services' tokens: ten years. The tokens are stored next to the
/// signing key, so a shorter lifetime would add no security.
const LIFETIME: GoDuration = GoDuration::from_secs(10 * 365 * 24 * 3600);

/// Issues and revokes the tokens that sentry on this host accepts.
pub(crate) struct Tokens {
    signer: Signer,
    trust_domain: TrustDomain,
    revocations: Revocations,
    key_set_file: PathBuf,
    /// A lock that prevents concurrent commands from overwriting each other's revocations.
    _lock: File,
}

/// Configures sentry to require tokens, and writes the tokens of placement and the scheduler.
///
/// # Errors
/// Fails if the credentials directory cannot be written or the trust domain is invalid.
pub(crate) fn prepare(data: &Path, trust_domain: &str) -> Result<()> {
    let tokens = Tokens::open(data, trust_domain, LIFETIME)?;
    refresh(&tokens.key_set_file, &tokens.key_set()?)?;
    refresh(&configuration(data), &tokens.configuration())?;
    for service in SERVICES {
        let workload = Workload::new(tokens.trust_domain.clone(), NAMESPACE, service);
        refresh(&token_file(data, service), &tokens.issue(&workload)?)?;
    }
    Ok(())
}

/// Returns the identity of an app.
pub(crate) fn app(namespace: &str, app_id: &str) -> Result<Workload> {
    Ok(Workload::new(APP_TRUST_DOMAIN.parse()?, namespace, app_id))
}

/// Returns the secret that all hosts of the control plane share. It changes with the signing key.
pub(crate) fn shared_secret(data: &Path) -> Result<Token> {
    let file = key_file(data);
    let key = fs::read(&file).with_context(|| format!("failed to read {}", file.display()))?;
    Ok(Token::of_key(&Zeroizing::new(key)))
}

/// Returns the revocations that sentry on this host applies.
pub(crate) fn revocations(data: &Path) -> Result<Revocations> {
    read_revocations(&token_key_set(data))
}

fn key_file(data: &Path) -> PathBuf {
    credentials(data).join("tokens.key")
}

// === impl Tokens ===

impl Tokens {
    /// Loads the signing key from the data directory, or generates it if it is missing. Issued
    /// tokens expire after `ttl`.
    ///
    /// # Errors
    /// Fails if the key or the revocations cannot be read, the key cannot be written, or the trust
    /// domain is invalid.
    pub(crate) fn open(data: &Path, trust_domain: &str, ttl: GoDuration) -> Result<Self> {
        let options = Options {
            algorithm: "RS256".parse()?,
            key_id: None,
            issuer: None,
            ttl,
            skew: GoDuration::from_secs(0),
        };
        let lock = lock(&credentials(data))?;
        let file = key_file(data);
        let parts = match fs::read(&file) {
            Ok(key) => jwt::complete(Zeroizing::new(key), &options)?,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let parts = jwt::generate(&options, &SystemRandom)?;
                write(&file, &parts.key)?;
                parts
            }
            Err(error) => {
                return Err(error).with_context(|| format!("failed to read {}", file.display()));
            }
        };
        let key_set_file = token_key_set(data);
        Ok(Self {
            signer: Signer::load(parts, options)?,
            trust_domain: trust_domain.parse().context("invalid trust-domain")?,
            revocations: read_revocations(&key_set_file)?,
            key_set_file,
            _lock: lock,
        })
    }

    /// Issues a token for a workload.
    ///
    /// # Errors
    /// Fails if the workload has no valid SPIFFE ID, or signing fails.
    pub(crate) fn issue(&self, workload: &Workload) -> Result<String> {
        self.issue_bound(workload, None)
    }

    /// Issues a token that has a [`Revocations::bound_audience`], if `bound` is set.
    pub(crate) fn issue_bound(&self, workload: &Workload, bound: Option<&str>) -> Result<String> {
        let sentry = generate::sentry(&self.trust_domain, NAMESPACE).spiffe_id()?;
        let id = workload.spiffe_id()?.to_string();
        let now = self.revocations.issue_time(&id, trilby_runtime::now());
        let audience = sentry.to_string();
        let audiences: Vec<_> = [&*audience].into_iter().chain(bound).collect();
        Ok(self.signer.sign(&id, &audiences, now, &SystemRandom)?)
    }

    /// Revokes all existing credentials of a SPIFFE ID or of an app host. A running sentry applies the
    /// revocation within a second. Returns the Unix time to which a new credential must be dated.
    ///
    /// # Errors
    /// Fails if the key set cannot be written.
    pub(crate) fn revoke(&mut self, subject: &str) -> Result<i64> {
        let now = trilby_runtime::now();
        self.revocations.revoke(subject, now);
        self.save()?;
        Ok(self.revocations.issue_time(subject, now).as_second())
    }

    /// Applies the revocations of another host too.
    pub(crate) fn merge(&mut self, revocations: &Revocations) -> Result<()> {
        self.revocations.merge(revocations);
        self.save()
    }

    fn save(&self) -> Result<()> {
        write(&self.key_set_file, self.key_set()?.as_bytes())
    }

    /// Returns the public key and the revocations as a JSON Web Key Set.
    fn key_set(&self) -> Result<String> {
        let mut members: Map<String, Value> = serde_json::from_value(json!(self.revocations))?;
        members.append(&mut serde_json::from_str(self.signer.key_set())?);
        Ok(Value::Object(members).to_string())
    }

    /// Returns the sentry Configuration that accepts only tokens signed with this key.
    fn configuration(&self) -> String {
        let source = self.key_set_file.to_string_lossy();
        let validator = json!({"name": "jwks", "options": {"source": source}});
        json!({
            "apiVersion": "dapr.io/v1alpha1",
            "kind": "Configuration",
            "metadata": {"name": "daprsystem"},
            "spec": {"mtls": {"enabled": true, "tokenValidators": [validator]}},
        })
        .to_string()
    }
}

/// Locks a directory until the returned handle is dropped.
fn lock(folder: &Path) -> Result<File> {
    let locked = File::open(folder).and_then(|handle| handle.lock().map(|()| handle));
    locked.with_context(|| format!("failed to lock {}", folder.display()))
}

/// Reads the token revocations from `file`. A damaged file is an error, because ignoring it would
/// make revoked tokens valid again.
fn read_revocations(file: &Path) -> Result<Revocations> {
    let revocations = match fs::read(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Revocations::default()),
        read => read.and_then(|json| Ok(serde_json::from_slice(&json)?)),
    };
    revocations.with_context(|| format!("failed to read revoked tokens from {}", file.display()))
}

/// Rewrites a file. If the disk is full, keeps the existing file so that the host can still start.
fn refresh(file: &Path, text: &str) -> Result<()> {
    let is_full = |error: &io::Error| error.kind() == ErrorKind::StorageFull;
    match write(file, text.as_bytes()) {
        Err(error) if error.downcast_ref().is_some_and(is_full) && file.exists() => Ok(()),
        written => written,
    }
}

#[cfg(test)]
mod tests {
    use trilby_sentry_core::{
        Bundle, Parts,
        validator::{SigningCaller, jwks},
    };

    use super::*;
    use crate::frozen;

    const TRUST_DOMAIN: &str = "localhost";

    fn app(app_id: &str) -> Workload {
        Workload::new("public".parse().unwrap(), NAMESPACE, app_id)
    }

    fn open(data: &Path) -> Tokens {
        Tokens::open(data, TRUST_DOMAIN, LIFETIME).unwrap()
    }

    /// Validates a token as sentry does.
    fn is_accepted(data: &Path, app_id: &str, token: &str) -> bool {
        let keys = jwks::KeySet::parse(&fs::read(token_key_set(data)).unwrap()).unwrap();
        let sentry = generate::sentry(&TRUST_DOMAIN.parse().unwrap(), NAMESPACE);
        let caller = SigningCaller {
            app_id,
            namespace: NAMESPACE,
            trust_domain: "public",
            signing_request: b"CSR",
        };
        jwks::validate(
            &caller,
            token,
            &keys,
            &sentry.spiffe_id().unwrap(),
            trilby_runtime::now(),
        )
        .is_ok()
    }

    #[test]
    fn frozen_credentials_keep_their_ca_tokens_and_revocations() {
        let data = frozen::credentials();
        let data = data.path();
        prepare(data, TRUST_DOMAIN).unwrap();
        let token = |app_id| fs::read_to_string(data.join(app_id).with_extension("token")).unwrap();
        assert!(is_accepted(data, "orders", &token("orders")));
        assert!(!is_accepted(data, "revoked", &token("revoked")));
        let read = |name| fs::read(credentials(data).join(name)).unwrap();
        let parts = Parts {
            anchors: read("ca.crt"),
            issuer_chain: read("issuer.crt"),
            issuer_key: read("issuer.key").into(),
        };
        Bundle::load(&parts, trilby_runtime::now()).unwrap();
    }

    #[test]
    fn a_bound_token_is_revoked_with_its_host_even_if_it_was_issued_later() {
        let data = frozen::credentials();
        let data = data.path();
        let joined = open(data).revoke("host:vm4").unwrap();
        let bound = Revocations::bound_audience("host:vm4", joined);
        let issue = |bound| open(data).issue_bound(&app("orders"), bound).unwrap();
        assert!(is_accepted(data, "orders", &issue(Some(&bound))));
        open(data).revoke("host:vm4").unwrap();
        assert!(!is_accepted(data, "orders", &issue(Some(&bound))));
        assert!(is_accepted(data, "orders", &issue(None)));
    }

    #[test]
    fn credentials_are_written_in_the_frozen_format() {
        let data = frozen::credentials();
        let folder = credentials(data.path());
        let stored = || {
            let keys = ["tokens.key", "tokens.jwks"].map(|name| folder.join(name));
            let keys = keys.map(|file| fs::read_to_string(file).unwrap());
            (frozen::files(&folder), keys)
        };
        let before = stored();
        prepare(data.path(), TRUST_DOMAIN).unwrap();
        assert_eq!(stored(), before, "see docs/reference/formats.md");
    }

    #[test]
    fn a_revocation_affects_earlier_tokens_of_one_app_and_survives_a_restart() {
        let data = tempfile::tempdir().unwrap();
        let data = data.path();
        fs::create_dir(credentials(data)).unwrap();
        prepare(data, TRUST_DOMAIN).unwrap();
        let other = open(data).issue(&app("other")).unwrap();
        // Twice, because a token that follows a revocation is dated ahead.
        for _ in 0..2 {
            let token = open(data).issue(&app("orders")).unwrap();
            assert!(is_accepted(data, "orders", &token));
            let subject = app("orders").spiffe_id().unwrap().to_string();
            open(data).revoke(&subject).unwrap();
            assert!(!is_accepted(data, "orders", &token));
            prepare(data, TRUST_DOMAIN).unwrap();
            assert!(!is_accepted(data, "orders", &token));
        }
        assert!(is_accepted(data, "other", &other));

        fs::write(token_key_set(data), "damaged").unwrap();
        assert!(prepare(data, TRUST_DOMAIN).is_err());
    }
}
