//! Encoding, signing and validation of X.509 certificates.

pub(crate) mod chain;
pub(crate) mod der;
pub(crate) mod extension;
pub(crate) mod signature;
pub(crate) mod template;
