//! The command line of sentry.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use clap::{Args, Parser};
use jiff::SignedDuration;
use trilby_config::GoDuration;
use trilby_identity_core::TrustDomain;
use trilby_sentry_core::{
    CaConfig, Validity,
    generate::Profile,
    jwt,
    oidc::{self, Oidc},
    reconcile::Names,
    settings::Mode,
    trust_domain,
    validator::kubernetes::ControlPlane,
};

use crate::{kubernetes::Namespaces, oidc::CertificateFiles};

/// Sentry: the SPIFFE certificate authority of the control plane
#[derive(Parser, Clone, Debug)]
#[command(name = "sentry", version)]
pub struct Flags {
    /// Logs, health and metrics
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
    /// Configuration: a file, or in kubernetes mode the name of the resource
    #[arg(long, default_value = "daprsystem")]
    pub config: String,
    /// Directory of the credential files
    #[arg(long, default_value = "/var/run/secrets/dapr.io/credentials")]
    pub issuer_credentials: PathBuf,
    /// File, or key of the Secret, of the trust anchors
    #[arg(long, default_value = "ca.crt")]
    pub issuer_ca_filename: PathBuf,
    /// File, or key of the Secret, of the issuer's certificate chain
    #[arg(long, default_value = "issuer.crt")]
    pub issuer_certificate_filename: PathBuf,
    /// File, or key of the Secret, of the issuer's private key
    #[arg(long, default_value = "issuer.key")]
    pub issuer_key_filename: PathBuf,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub trust_domain: String,
    /// Port of the gRPC server
    #[arg(long, default_value_t = 50001)]
    pub port: u16,
    /// Address of the gRPC server; all when empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Host names and addresses of schedulers outside of a cluster, whose etcds know each other by them
    #[arg(long, value_delimiter = ',', hide = true)]
    pub schedulers: Vec<String>,
    /// Where sentry runs: standalone or kubernetes
    #[arg(long, default_value = "standalone")]
    pub mode: String,
    /// The one namespace whose pods are watched; all when empty
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Kubeconfig, if not run inside the cluster
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// How the CA is rotated
    #[command(flatten)]
    pub rotation: RotationFlags,
    /// Tokens beside certificates
    #[command(flatten)]
    pub jwt: JwtFlags,
    /// The server that publishes the tokens' keys
    #[command(flatten)]
    pub oidc: OidcFlags,
}

/// How the CA is rotated, in a cluster.
#[derive(Args, Clone, Debug)]
pub struct RotationFlags {
    /// Rotate the CA by age, if sentry or Dapr created it
    #[arg(long, default_value_t = true)]
    pub root_rotation: bool,
    /// Lifetime of a new root certificate
    #[arg(long, default_value = "8760h")]
    pub root_lifetime: GoDuration,
    /// Age at which the CA is rotated; at most half of the root certificate's lifetime
    #[arg(long, default_value = "2920h")]
    pub root_rotation_interval: GoDuration,
}

/// Tokens beside certificates.
#[derive(Args, Clone, Debug)]
pub struct JwtFlags {
    /// Issue JWT SVIDs
    #[arg(long)]
    pub jwt_enabled: bool,
    /// File of the JWT signing key; ignored unless absolute
    #[arg(long, default_value = "jwt.key")]
    pub jwt_key_filename: PathBuf,
    /// File of the published key set; ignored unless absolute
    #[arg(long, default_value = "jwks.json")]
    pub jwks_filename: PathBuf,
    /// Issuer claim of JWT SVIDs
    #[arg(long)]
    pub jwt_issuer: Option<String>,
    /// Signature algorithm of JWT SVIDs
    #[arg(long, default_value = "RS256")]
    pub jwt_signing_algorithm: jwt::Algorithm,
    /// Key ID of JWT SVIDs
    #[arg(long)]
    pub jwt_key_id: Option<String>,
    /// Lifetime of JWT SVIDs
    #[arg(long, default_value = "24h")]
    pub jwt_ttl: GoDuration,
}

/// The server that publishes the tokens' keys.
#[derive(Args, Clone, Debug)]
pub struct OidcFlags {
    /// Serve OIDC discovery, if JWT SVIDs are issued
    #[arg(long)]
    pub oidc_enabled: bool,
    /// Port of the OIDC server
    #[arg(long, default_value_t = 9080)]
    pub oidc_server_listen_port: u16,
    /// Address of the OIDC server
    #[arg(long, default_value = "localhost")]
    pub oidc_server_listen_address: String,
    /// Require a certificate for the OIDC server
    #[arg(long, default_value_t = true)]
    pub oidc_server_tls_enabled: bool,
    /// File of the OIDC server's certificate
    #[arg(long)]
    pub oidc_server_tls_cert_file: Option<PathBuf>,
    /// File of the OIDC server's private key
    #[arg(long)]
    pub oidc_server_tls_key_file: Option<PathBuf>,
    /// URL at which the key set is published, if not by this server
    #[arg(long)]
    pub oidc_jwks_uri: Option<String>,
    /// Path in front of the OIDC endpoints
    #[arg(long)]
    pub oidc_path_prefix: Option<String>,
    /// Host names that the OIDC server accepts; all when empty
    #[arg(long, value_delimiter = ',')]
    pub oidc_allowed_hosts: Vec<String>,
}

// === impl Flags ===

impl Flags {
    /// Which namespaces matter to a sentry in this one.
    pub fn namespaces(&self, own: &str) -> Namespaces {
        let watched = Some(self.watch_namespace.clone());
        Namespaces {
            own: own.to_owned(),
            watched: watched.filter(|namespace| !namespace.is_empty()),
        }
    }

    /// The mode.
    ///
    /// # Errors
    /// If it is none of the two.
    pub fn mode(&self) -> Result<Mode> {
        match self.mode.as_str() {
            "standalone" => Ok(Mode::Standalone),
            "kubernetes" => Ok(Mode::Kubernetes),
            other => bail!("--mode must be standalone or kubernetes, not \"{other}\""),
        }
    }

    /// The trust domain of the control plane; it beats the Configuration's.
    ///
    /// # Errors
    /// If it is none.
    pub fn trust_domain(&self) -> Result<TrustDomain> {
        trust_domain::parse(&self.trust_domain).context("--trust-domain is not a trust domain")
    }

    /// Checks what clap can't see: which flags fit together.
    ///
    /// # Errors
    /// Names the flags that do not.
    pub fn check(&self) -> Result<()> {
        let (jwt, oidc, rotation) = (&self.jwt, &self.oidc, &self.rotation);
        let certificate = oidc.oidc_server_tls_cert_file.is_some();
        let key = oidc.oidc_server_tls_key_file.is_some();
        let interval = rotation.root_rotation_interval.as_nanos();
        ensure!(
            certificate && key || !(oidc.oidc_enabled && oidc.oidc_server_tls_enabled),
            "--oidc-server-tls-cert-file and --oidc-server-tls-key-file are needed for OIDC over \
             TLS; --oidc-server-tls-enabled=false serves it without"
        );
        ensure!(
            certificate == key,
            "--oidc-server-tls-cert-file and --oidc-server-tls-key-file must be given together"
        );
        let jwt_fits = jwt.jwt_issuer.is_none() || jwt.jwt_enabled;
        ensure!(jwt_fits, "--jwt-issuer needs --jwt-enabled");
        ensure!(
            interval > 0 && interval <= rotation.root_lifetime.as_nanos() / 2,
            "--root-rotation-interval must be positive and at most half of --root-lifetime"
        );
        Ok(())
    }

    /// How authorities and tokens are made for this control plane.
    ///
    /// # Errors
    /// If a file has no name.
    pub fn ca_config(&self, own: &ControlPlane, validity: Validity) -> Result<CaConfig> {
        let duration = |go: GoDuration| SignedDuration::from_nanos(go.as_nanos());
        Ok(CaConfig {
            names: match self.mode()? {
                Mode::Standalone => self.files(),
                Mode::Kubernetes => self.keys()?,
            },
            profile: Profile {
                trust_domain: own.trust_domain.clone(),
                namespace: own.namespace.clone(),
                skew: validity.skew,
                lifetime: self.rotation.root_lifetime,
            },
            rotates_by_age: self.rotation.root_rotation,
            rotation_interval: duration(self.rotation.root_rotation_interval),
            workload_ttl: duration(validity.ttl),
            tokens: self.tokens(validity.skew),
            key_id: self.jwt.jwt_key_id.clone(),
        })
    }

    fn tokens(&self, skew: GoDuration) -> Option<jwt::Options> {
        self.jwt.jwt_enabled.then(|| jwt::Options {
            algorithm: self.jwt.jwt_signing_algorithm,
            key_id: self.jwt.jwt_key_id.clone(),
            issuer: self.jwt.jwt_issuer.clone(),
            ttl: self.jwt.jwt_ttl,
            skew,
        })
    }

    /// What the OIDC server says, if there is one: without tokens nobody needs it.
    ///
    /// # Errors
    /// If no path can begin with the prefix.
    pub fn oidc(&self) -> Result<Option<Oidc>> {
        let flags = &self.oidc;
        let prefix = flags.oidc_path_prefix.as_deref().unwrap_or_default();
        if !(flags.oidc_enabled && self.jwt.jwt_enabled) {
            return Ok(None);
        }
        Ok(Some(Oidc {
            issuer: self.jwt.jwt_issuer.clone(),
            key_set_uri: flags.oidc_jwks_uri.clone(),
            prefix: oidc::prefix(prefix).context("--oidc-path-prefix")?,
            allowed_hosts: flags.oidc_allowed_hosts.clone(),
            algorithm: self.jwt.jwt_signing_algorithm,
            tls: flags.certificate().is_some(),
        }))
    }

    /// The paths of the credential files; absolute names stand for themselves.
    pub fn files(&self) -> Names {
        let path = |name: &Path| self.issuer_credentials.join(name).display().to_string();
        // Relative names of these two mean nothing, as in the original.
        let absolute = |name: &Path, default: &str| {
            path(
                Some(name)
                    .filter(|name| name.is_absolute())
                    .unwrap_or(Path::new(default)),
            )
        };
        Names {
            anchors: path(&self.issuer_ca_filename),
            issuer_chain: path(&self.issuer_certificate_filename),
            issuer_key: path(&self.issuer_key_filename),
            jwt_key: absolute(&self.jwt.jwt_key_filename, "jwt.key"),
            key_set: absolute(&self.jwt.jwks_filename, "jwks.json"),
        }
    }

    /// The keys of the Secret: the last parts of the paths.
    fn keys(&self) -> Result<Names> {
        let key = |path: &String, flag| {
            let name = Path::new(path).file_name().and_then(|name| name.to_str());
            name.map(str::to_owned)
                .with_context(|| format!("{flag} names no file"))
        };
        let files = self.files();
        Ok(Names {
            anchors: key(&files.anchors, "--issuer-ca-filename")?,
            issuer_chain: key(&files.issuer_chain, "--issuer-certificate-filename")?,
            issuer_key: key(&files.issuer_key, "--issuer-key-filename")?,
            jwt_key: key(&files.jwt_key, "--jwt-key-filename")?,
            key_set: key(&files.key_set, "--jwks-filename")?,
        })
    }
}

// === impl OidcFlags ===

impl OidcFlags {
    /// The certificate, if both of its files are named; it counts even where TLS is said to be
    /// off, as in the original.
    pub fn certificate(&self) -> Option<CertificateFiles> {
        let chain = self.oidc_server_tls_cert_file.clone()?;
        let key = self.oidc_server_tls_key_file.clone()?;
        Some(CertificateFiles { chain, key })
    }
}

#[cfg(test)]
mod tests;
