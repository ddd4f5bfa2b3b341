//! The file paths or Secret keys under which the parts of the CA are stored.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

use crate::{Error, Result, bundle::Parts};

/// Secret keys under which Kubernetes and cert-manager store a certificate and its private key.
const TLS_CHAIN: &str = "tls.crt";
const TLS_KEY: &str = "tls.key";

/// The contents of a store, indexed by Secret key or file path.
pub type Entries = BTreeMap<String, Zeroizing<Vec<u8>>>;

/// Entries to write to a store, in order.
pub type Writes = Vec<(String, Zeroizing<Vec<u8>>)>;

/// The file paths or Secret keys under which the parts of the CA are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the field names are self-explanatory")]
pub struct Names {
    pub anchors: String,
    pub issuer_chain: String,
    pub issuer_key: String,
    /// Name of the entry that holds the JWT signing key.
    pub jwt_key: String,
    /// Name of the entry that holds the JWKS.
    pub key_set: String,
}

// === impl Names ===

impl Names {
    /// Returns the names of all five entries.
    pub fn all(&self) -> [&String; 5] {
        let chain = &self.issuer_chain;
        let key = &self.issuer_key;
        [&self.anchors, chain, key, &self.jwt_key, &self.key_set]
    }

    /// Returns the entry names to use for `store`. If the store has both `tls.crt` and `tls.key`,
    /// these names replace the configured names of the issuer's chain and key. Such a store is a
    /// `kubernetes.io/tls` Secret from a certificate manager.
    pub(crate) fn or_tls(&self, store: &Entries) -> Self {
        let mut names = self.clone();
        let is_filled = |name| store.get(name).is_some_and(|text| !text.is_empty());
        if is_filled(TLS_CHAIN) && is_filled(TLS_KEY) {
            TLS_CHAIN.clone_into(&mut names.issuer_chain);
            TLS_KEY.clone_into(&mut names.issuer_key);
        }
        names
    }

    /// Returns the trust bundle in `store`, or `None` if all its parts are missing. An empty entry
    /// counts as missing.
    pub(crate) fn parts(&self, store: &Entries) -> Result<Option<Parts>> {
        let names = [&self.anchors, &self.issuer_chain, &self.issuer_key];
        let entries = names.map(|name| store.get(name).filter(|text| !text.is_empty()));
        match entries {
            [Some(anchors), Some(issuer_chain), Some(issuer_key)] => Ok(Some(Parts {
                anchors: anchors.to_vec(),
                issuer_chain: issuer_chain.to_vec(),
                issuer_key: issuer_key.clone(),
            })),
            [None, None, None] => Ok(None),
            _ => {
                let entries = names.into_iter().zip(entries);
                let missing = entries.filter(|(_, text)| text.is_none());
                let missing: Vec<_> = missing.map(|(name, _)| name.as_str()).collect();
                Err(Error::Incomplete(missing.join(" and ")))
            }
        }
    }
}
