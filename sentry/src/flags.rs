//! Command-line flags of sentry.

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

/// Run sentry, the control plane's SPIFFE certificate authority (CA)
#[derive(Parser, Clone, Debug)]
#[command(name = "sentry", version)]
pub struct Flags {
    /// Logging, health check and metrics options
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
    /// Path of the Dapr Configuration file, or name of the Configuration resource in kubernetes
    /// mode
    #[arg(long, default_value = "daprsystem")]
    pub config: String,
    /// Directory that contains the CA certificates and keys
    #[arg(long, default_value = "/var/run/secrets/dapr.io/credentials")]
    pub issuer_credentials: PathBuf,
    /// File name or Secret key of the root certificates (trust anchors)
    #[arg(long, default_value = "ca.crt")]
    pub issuer_ca_filename: PathBuf,
    /// File name or Secret key of the issuer certificate chain
    #[arg(long, default_value = "issuer.crt")]
    pub issuer_certificate_filename: PathBuf,
    /// File name or Secret key of the issuer private key
    #[arg(long, default_value = "issuer.key")]
    pub issuer_key_filename: PathBuf,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub trust_domain: String,
    /// Port on which the gRPC server listens
    #[arg(long, default_value_t = 50001)]
    pub port: u16,
    /// Address on which the gRPC server listens; all interfaces if empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Comma-separated host names and IP addresses of schedulers outside Kubernetes. They are added
    /// to scheduler certificates, so that etcd members can verify each other
    #[arg(long, value_delimiter = ',', hide = true)]
    pub schedulers: Vec<String>,
    /// Hosting mode: standalone or kubernetes
    #[arg(long, default_value = "standalone")]
    pub mode: String,
    /// Namespace in which to watch pods; all namespaces if empty
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Path of the kubeconfig file to use when running outside the cluster
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// CA rotation options
    #[command(flatten)]
    pub rotation: RotationFlags,
    /// JWT SVID options
    #[command(flatten)]
    pub jwt: JwtFlags,
    /// Options of the OIDC server, which publishes the keys for verifying JWT SVIDs
    #[command(flatten)]
    pub oidc: OidcFlags,
}

/// CA rotation options, which apply in Kubernetes mode.
#[derive(Args, Clone, Debug)]
pub struct RotationFlags {
    /// Rotate the CA automatically, if sentry or the Dapr CLI generated it and it does not count as
    /// supplied
    #[arg(long, default_value_t = true)]
    pub root_rotation: bool,
    /// Treat the CA as supplied by the user. A CA that is valid for longer than --root-lifetime
    /// always counts as supplied
    #[arg(long)]
    pub supplied_ca: bool,
    /// Apply --root-rotation also to a supplied CA. Clients outside the cluster that trust only
    /// that CA then reject the cluster's certificates
    #[arg(long)]
    pub rotate_supplied_ca: bool,
    /// Lifetime of generated root certificates
    #[arg(long, default_value = "8760h")]
    pub root_lifetime: GoDuration,
    /// Time between automatic CA rotations; at most half of --root-lifetime
    #[arg(long, default_value = "2920h")]
    pub root_rotation_interval: GoDuration,
}

impl RotationFlags {
    const fn is_automatic(&self) -> bool {
        self.root_rotation && (!self.supplied_ca || self.rotate_supplied_ca)
    }
}

/// Options for the JWT SVIDs that sentry issues alongside certificates.
#[derive(Args, Clone, Debug)]
pub struct JwtFlags {
    /// Issue JWT SVIDs in addition to X.509 certificates
    #[arg(long)]
    pub jwt_enabled: bool,
    /// Absolute path of the JWT signing key. If the path is relative, sentry ignores it and uses
    /// jwt.key in --issuer-credentials
    #[arg(long, default_value = "jwt.key")]
    pub jwt_key_filename: PathBuf,
    /// Absolute path of the published JSON Web Key Set. If the path is relative, sentry ignores it
    /// and uses jwks.json in --issuer-credentials
    #[arg(long, default_value = "jwks.json")]
    pub jwks_filename: PathBuf,
    /// Value of the issuer (iss) claim in JWT SVIDs
    #[arg(long)]
    pub jwt_issuer: Option<String>,
    /// Signature algorithm of JWT SVIDs
    #[arg(long, default_value = "RS256")]
    pub jwt_signing_algorithm: jwt::Algorithm,
    /// Key ID (kid) of JWT SVIDs; defaults to the thumbprint of the signing key
    #[arg(long)]
    pub jwt_key_id: Option<String>,
    /// Lifetime of JWT SVIDs
    #[arg(long, default_value = "24h")]
    pub jwt_ttl: GoDuration,
}

/// Options of the OIDC server, which publishes the keys for verifying JWT SVIDs.
#[derive(Args, Clone, Debug)]
pub struct OidcFlags {
    /// Serve the OIDC discovery document and JWKS; has no effect without --jwt-enabled
    #[arg(long)]
    pub oidc_enabled: bool,
    /// Port on which the OIDC server listens
    #[arg(long, default_value_t = 9080)]
    pub oidc_server_listen_port: u16,
    /// Address on which the OIDC server listens
    #[arg(long, default_value = "localhost")]
    pub oidc_server_listen_address: String,
    /// Require a TLS certificate and key for the OIDC server
    #[arg(long, default_value_t = true)]
    pub oidc_server_tls_enabled: bool,
    /// Path of the OIDC server's TLS certificate
    #[arg(long)]
    pub oidc_server_tls_cert_file: Option<PathBuf>,
    /// Path of the OIDC server's TLS private key
    #[arg(long)]
    pub oidc_server_tls_key_file: Option<PathBuf>,
    /// JWKS URL to advertise in the discovery document; defaults to jwks.json on the issuer's host
    #[arg(long)]
    pub oidc_jwks_uri: Option<String>,
    /// URL path prefix of the OIDC endpoints
    #[arg(long)]
    pub oidc_path_prefix: Option<String>,
    /// Comma-separated host names that the OIDC server accepts; all hosts if empty
    #[arg(long, value_delimiter = ',')]
    pub oidc_allowed_hosts: Vec<String>,
}

// === impl Flags ===

impl Flags {
    /// Returns the namespaces that sentry works with when it runs in the namespace `own`.
    pub fn namespaces(&self, own: &str) -> Namespaces {
        let watched = Some(self.watch_namespace.clone());
        Namespaces {
            own: own.to_owned(),
            watched: watched.filter(|namespace| !namespace.is_empty()),
        }
    }

    /// Parses `--mode`.
    ///
    /// # Errors
    /// Fails if the mode is neither `standalone` nor `kubernetes`.
    pub fn mode(&self) -> Result<Mode> {
        match self.mode.as_str() {
            "standalone" => Ok(Mode::Standalone),
            "kubernetes" => Ok(Mode::Kubernetes),
            other => bail!("--mode must be standalone or kubernetes, not \"{other}\""),
        }
    }

    /// Parses `--trust-domain`, which takes precedence over the trust domain in the Configuration.
    ///
    /// # Errors
    /// Fails if the value is not a valid trust domain.
    pub fn trust_domain(&self) -> Result<TrustDomain> {
        trust_domain::parse(&self.trust_domain)
            .context("--trust-domain is not a valid trust domain")
    }

    /// Validates the combinations of flags that clap cannot check.
    ///
    /// # Errors
    /// Fails if flags conflict or a dependent flag is missing. The error names the flags.
    pub fn check(&self) -> Result<()> {
        let jwt = &self.jwt;
        let oidc = &self.oidc;
        let rotation = &self.rotation;
        let certificate = oidc.oidc_server_tls_cert_file.is_some();
        let key = oidc.oidc_server_tls_key_file.is_some();
        let interval = rotation.root_rotation_interval.as_nanos();
        ensure!(
            certificate && key || !(oidc.oidc_enabled && oidc.oidc_server_tls_enabled),
            "--oidc-server-tls-cert-file and --oidc-server-tls-key-file are required for OIDC \
             over TLS; set --oidc-server-tls-enabled=false to serve plain HTTP"
        );
        ensure!(
            certificate == key,
            "--oidc-server-tls-cert-file and --oidc-server-tls-key-file must be given together"
        );
        let is_jwt_valid = jwt.jwt_issuer.is_none() || jwt.jwt_enabled;
        ensure!(is_jwt_valid, "--jwt-issuer requires --jwt-enabled");
        ensure!(
            interval > 0 && interval <= rotation.root_lifetime.as_nanos() / 2,
            "--root-rotation-interval must be positive and at most half of --root-lifetime"
        );
        Ok(())
    }

    /// Builds the CA and JWT settings for this control plane.
    ///
    /// # Errors
    /// Fails if `--mode` is invalid. In Kubernetes mode, also fails if a credential path has no
    /// file name.
    pub fn ca_config(&self, control_plane: &ControlPlane, validity: Validity) -> Result<CaConfig> {
        let duration = |go: GoDuration| SignedDuration::from_nanos(go.as_nanos());
        Ok(CaConfig {
            names: match self.mode()? {
                Mode::Standalone => self.files(),
                Mode::Kubernetes => self.keys()?,
            },
            profile: Profile {
                trust_domain: control_plane.trust_domain.clone(),
                namespace: control_plane.namespace.clone(),
                skew: validity.skew,
                lifetime: self.rotation.root_lifetime,
            },
            rotates_by_age: self.rotation.is_automatic(),
            rotates_long_lived: self.rotation.rotate_supplied_ca,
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

    /// Returns the OIDC server's configuration, or `None` unless both OIDC and JWT SVIDs are
    /// enabled.
    ///
    /// # Errors
    /// Fails if `--oidc-path-prefix` is not a valid path prefix.
    pub fn oidc(&self) -> Result<Option<Oidc>> {
        let flags = &self.oidc;
        let prefix = flags.oidc_path_prefix.as_deref().unwrap_or_default();
        if !(flags.oidc_enabled && self.jwt.jwt_enabled) {
            return Ok(None);
        }
        Ok(Some(Oidc {
            issuer: self.jwt.jwt_issuer.clone(),
            key_set_uri: flags.oidc_jwks_uri.clone(),
            prefix: oidc::prefix(prefix).context("invalid --oidc-path-prefix")?,
            allowed_hosts: flags.oidc_allowed_hosts.clone(),
            algorithm: self.jwt.jwt_signing_algorithm,
            tls: flags.certificate().is_some(),
        }))
    }

    /// Returns the paths of the credential files. Relative names are resolved against
    /// `--issuer-credentials`.
    pub fn files(&self) -> Names {
        let path = |name: &Path| self.issuer_credentials.join(name).display().to_string();
        // Like Dapr, ignore relative names for the JWT signing key and the JWKS.
        let absolute = |name: &Path, default: &str| {
            path(if name.is_absolute() {
                name
            } else {
                Path::new(default)
            })
        };
        Names {
            anchors: path(&self.issuer_ca_filename),
            issuer_chain: path(&self.issuer_certificate_filename),
            issuer_key: path(&self.issuer_key_filename),
            jwt_key: absolute(&self.jwt.jwt_key_filename, "jwt.key"),
            key_set: absolute(&self.jwt.jwks_filename, "jwks.json"),
        }
    }

    /// Returns the Secret keys, which are the file names of the credential paths.
    fn keys(&self) -> Result<Names> {
        let key = |path: &String, flag| {
            let name = Path::new(path).file_name().and_then(|name| name.to_str());
            name.map(str::to_owned)
                .with_context(|| format!("{flag} must end in a file name"))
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
    /// Returns the TLS certificate and key files if the flags for both files are set. As in Dapr,
    /// the files are used even with `--oidc-server-tls-enabled=false`.
    pub fn certificate(&self) -> Option<CertificateFiles> {
        let chain = self.oidc_server_tls_cert_file.clone()?;
        let key = self.oidc_server_tls_key_file.clone()?;
        Some(CertificateFiles { chain, key })
    }
}

#[cfg(test)]
mod tests;
