//! The tokens of API keys, and the usage reports that shared instances write.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use trilby_crds::shared_instance::Client;

use super::Problem;

/// Name of the variable that holds the URL of the Dapr HTTP API. Dapr's SDKs read it.
pub const HTTP_ENDPOINT: &str = "DAPR_HTTP_ENDPOINT";
/// Name of the variable that holds the URL of the Dapr gRPC API. Dapr's SDKs read it.
pub const GRPC_ENDPOINT: &str = "DAPR_GRPC_ENDPOINT";
/// Name of the variable that holds the token for the Dapr API. Dapr's SDKs read it.
pub const API_TOKEN: &str = "DAPR_API_TOKEN";

/// Maximum number of API keys per app. It bounds the label values of the usage metrics.
pub const MAX_KEYS: usize = 100;

/// The start of every token. Secret scanners can search for it.
const PREFIX: &str = "trilby_";
/// Number of random bytes in a token.
const SECRET_BYTES: usize = 32;

/// The SHA-256 digest of a token. A token is random, so the digest needs no salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TokenDigest([u8; 32]);

/// What one replica of a shared instance reports to the controller. Each replica writes its report as JSON
/// to the instance's [usage `ConfigMap`](super::Names::usage), under its own name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UsageReport {
    /// The start of the last hour in which each key was used, by the UID of its `ApiKey`.
    pub last_used: BTreeMap<String, Timestamp>,
    /// The clients that are connected to the pod.
    pub clients: Vec<Client>,
    /// What the app does that works differently than with a sidecar.
    pub problems: BTreeSet<Problem>,
    /// Set if daprd must restart to read the app's configuration again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartRequest>,
    /// The recent load of the pod.
    pub load: Load,
}

/// The load of a replica. Small loads are reported as zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Load {
    /// The calls per second, to daprd and to the app.
    pub calls_per_second: u32,
    /// The average number of concurrent calls to the app.
    pub in_flight: u32,
}

/// A request to replace the replicas by changing their [revision](super::APP_REVISION).
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct RestartRequest {
    /// The revision of the requesting replica, which is empty at first. The request is obsolete once the
    /// instance has another revision.
    pub from: String,
    /// The revision for the new replicas.
    pub to: String,
}

/// Returns the token `trilby_<namespace>_<app ID>_<64 hexadecimal digits>`.
pub fn token(namespace: &str, app_id: &str, random: &[u8; SECRET_BYTES]) -> String {
    format!("{PREFIX}{namespace}_{app_id}_{}", hexadecimal(random))
}

/// Returns the namespace and the app ID in a token, or `None` if `token` is not a key's token.
pub fn app_of_token(token: &str) -> Option<(&str, &str)> {
    let (namespace, rest) = token.strip_prefix(PREFIX)?.split_once('_')?;
    let (app_id, secret) = rest.split_once('_')?;
    parse_hexadecimal(secret).map(|_| (namespace, app_id))
}

// === impl TokenDigest ===

impl TokenDigest {
    /// Computes the digest of a token.
    pub fn of(token: &[u8]) -> Self {
        Self(Sha256::digest(token).into())
    }

    /// Parses a digest from 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        parse_hexadecimal(text).map(Self)
    }

    /// Returns the digest as 64 hexadecimal digits.
    pub fn to_hexadecimal(self) -> String {
        hexadecimal(&self.0)
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        // Writing to a `String` cannot fail.
        let _ = write!(text, "{byte:02x}");
        text
    })
}

fn parse_hexadecimal(text: &str) -> Option<[u8; 32]> {
    let digit = |digit: u8| u8::try_from(char::from(digit).to_digit(16)?).ok();
    let (pairs, []) = text.as_bytes().as_chunks() else {
        return None;
    };
    let bytes = pairs
        .iter()
        .map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?));
    bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_names_its_app() {
        let token = token("a-b", "c", &[0xab; 32]);
        assert_eq!(token, format!("trilby_a-b_c_{}", "ab".repeat(32)));
        assert_eq!(app_of_token(&token), Some(("a-b", "c")));
        assert_eq!(app_of_token("trilby_a-b_c_abab"), None);
    }

    #[test]
    fn digest_is_sha256_in_hexadecimal() {
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(TokenDigest::of(b"abc").to_hexadecimal(), expected);
        assert_eq!(TokenDigest::parse(expected), Some(TokenDigest::of(b"abc")));
        assert_eq!(TokenDigest::parse(&expected[1..]), None);
    }
}
