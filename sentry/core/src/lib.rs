//! The logic of sentry, Dapr's certificate authority (CA): it authenticates callers, issues
//! certificates and rotates the CA.
//!
//! ```text
//!  Configuration --> Settings --------------------------------+
//!  Secret, ConfigMap, files --> reconcile --> Plan: Ca -------+--> issue --> leaf + chain
//!                                             writes, Events  |
//!  request --> validator (with cluster lookups) --> Grant ----+
//!          \-> PublicKey -------------------------------------+
//! ```
//!
//! This crate does no I/O. The current time and the random source are passed as arguments. The
//! `trilby-sentry` crate accesses the clock, files and network.

pub mod bundle;
pub mod ca;
pub mod dns;
mod error;
pub mod generate;
pub mod images;
pub mod issue;
pub mod jwt;
pub mod key;
pub mod key_source;
pub mod oidc;
pub mod pem;
pub mod random;
pub mod reconcile;
pub mod request;
pub mod rotation;
pub mod settings;
pub mod trust_domain;
pub mod validator;
mod x509;

pub use bundle::{Bundle, Parts};
pub use ca::{Ca, CaConfig};
pub use error::{Error, Result};
pub use issue::{CertificateSpec, Issued, Validity};
pub use key::PrivateKey;
pub use random::Random;
pub use request::PublicKey;
pub use settings::Settings;
