//! Generates and rotates the tokens that authenticate requests between a shared instance and the
//! pods that have no relay.
//!
//! ```text
//!            added to `accepted`      becomes `token`     no pod can still hold the old token
//! new token ────────┬───────────────────────┬────────────────────────────┬───────────────
//! old token                                                              └ dropped
//!                   └── PROPAGATION_DELAY ──┘
//! ```
//!
//! Kubelets take some time to deliver a changed Secret to the proxies and to new pods. A new token
//! is therefore accepted well before it is issued to pods.
//!
//! An old token is dropped only when no pod can still hold it. Every pod that uses the instance
//! must have been created well after the token was replaced. A long-lived pod delays the removal of
//! only those tokens that it may hold. Rotation continues until there are `MAX_TOKENS` tokens, and
//! then pauses.
//!
//! Only the token that apps send to daprd is rotated. The token that the app requires is
//! never rotated, because the proxy and the app each read a single value at startup
//! (`docs/guides/without-relay.md`).

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trilby_model::shared::{ACCEPTED, APP_TOKEN, DAPRD_TOKEN, TOKEN, key::TokenDigest};

/// Secret annotation that records when each accepted token was first issued to new pods.
///
/// The value is a comma-separated list of timestamps in the same order as `accepted`. A token that
/// has not been issued yet is written as `-` followed by the time it was added.
pub(crate) const TIMES_ANNOTATION: &str = "trilby.dev/token-times";

/// Assumed upper limit on how long a changed Secret takes to reach kubelets, pods and proxies.
pub(crate) const PROPAGATION_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// Maximum number of tokens accepted at the same time. At this limit, rotation pauses until an old
/// token can be dropped.
const MAX_TOKENS: usize = 8;

/// Number of random bytes in a token.
pub const ENTROPY_BYTES: usize = 32;

/// The tokens in a shared instance's Secret. The `Debug` output omits the token values.
#[derive(Clone, PartialEq, Eq)]
pub struct Tokens {
    /// The accepted API tokens, newest first. At least one of these tokens has been issued to pods.
    api: Vec<Token>,
    app: String,
    /// The token that daprd requires from the proxy.
    daprd: String,
}

#[derive(Clone, PartialEq, Eq)]
struct Token {
    text: String,
    state: State,
}

/// The rotation stage of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The token has been accepted since this time, but has not been issued to pods yet.
    Added(Timestamp),
    /// The token was first issued to new pods at this time. It stays in use for new pods until a
    /// newer token replaces it.
    Issued(Timestamp),
}

/// Inputs for one step of token rotation.
#[derive(Clone, Copy, Debug)]
pub struct RotationInputs {
    /// The current time.
    pub now: Timestamp,
    /// Interval between token rotations.
    pub rotate_after: SignedDuration,
    /// Creation time of the oldest pod that uses the instance, or `None` if no pod uses it.
    pub oldest_pod: Option<Timestamp>,
}

// === impl Tokens ===

impl Tokens {
    /// Creates the initial tokens of a shared instance from random bytes.
    pub fn new(entropy: [[u8; ENTROPY_BYTES]; 3], now: Timestamp) -> Self {
        let [token, app, daprd] = entropy.map(|bytes| BASE64_URL_SAFE_NO_PAD.encode(bytes));
        Self {
            api: vec![Token {
                text: token,
                state: State::Issued(now),
            }],
            app,
            daprd,
        }
    }

    /// Reads the tokens from a Secret. Returns `None` if the Secret has no API token at all.
    ///
    /// Manual edits of the Secret never cause an accepted token to be dropped. Missing or invalid
    /// timestamps are treated as `now`.
    pub fn read(secret: &Secret, now: Timestamp) -> Option<Self> {
        let accepted = text(secret, ACCEPTED).unwrap_or_default();
        let annotations = secret.metadata.annotations.as_ref();
        let times = annotations
            .and_then(|all| all.get(TIMES_ANNOTATION))
            .map_or("", String::as_str);
        let mut states = times.split(',').map(|time| state(time, now));
        let lines = accepted.lines().filter(|line| !line.is_empty());
        let tokens: Vec<Token> = lines
            .map(|line| Token {
                text: line.to_owned(),
                state: states.next().unwrap_or(State::Issued(now)),
            })
            .collect();
        let app = text(secret, APP_TOKEN).unwrap_or_default();
        let daprd = text(secret, DAPRD_TOKEN).unwrap_or_default();
        let read = Self {
            api: tokens,
            app,
            daprd,
        };
        let issued = text(secret, TOKEN).unwrap_or_else(|| read.issued().to_owned());
        (!issued.is_empty()).then(|| read.reconciled(issued, now))
    }

    /// Advances the token rotation by one step. A step adds, issues or drops at most one API token.
    #[must_use]
    pub fn step(mut self, entropy: [[u8; ENTROPY_BYTES]; 3], inputs: RotationInputs) -> Self {
        let [token, app, daprd] = entropy.map(|bytes| BASE64_URL_SAFE_NO_PAD.encode(bytes));
        if self.app.is_empty() {
            self.app = app;
        }
        if self.daprd.is_empty() {
            self.daprd = daprd;
        }
        if self.drop_last(inputs) {
            return self;
        }
        let is_full = self.is_full();
        let Some(newest) = self.api.first_mut() else {
            return self;
        };
        match newest.state {
            State::Added(since) if inputs.now >= later(since, PROPAGATION_DELAY) => {
                newest.state = State::Issued(inputs.now);
            }
            State::Issued(since) if !is_full && inputs.now >= later(since, inputs.rotate_after) => {
                let state = State::Added(inputs.now);
                self.api.insert(0, Token { text: token, state });
            }
            _ => {}
        }
        self
    }

    /// Returns the time at which the next token is due to be added or issued. Returns the maximum
    /// timestamp while rotation is paused at the token limit. The result does not cover the removal
    /// of old tokens, which depends on the app's pods.
    pub fn due(&self, rotate_after: SignedDuration) -> Timestamp {
        match self.api.first().map(|newest| newest.state) {
            Some(State::Added(since)) => later(since, PROPAGATION_DELAY),
            Some(State::Issued(_)) if self.is_full() => Timestamp::MAX,
            Some(State::Issued(since)) => later(since, rotate_after),
            None => Timestamp::MIN,
        }
    }

    /// Returns the `data` of the token Secret.
    pub fn data(&self) -> BTreeMap<String, ByteString> {
        let accepted = self
            .api
            .iter()
            .flat_map(|token| [token.text.as_str(), "\n"]);
        let accepted = accepted.collect::<String>();
        [
            (TOKEN, self.issued()),
            (ACCEPTED, &accepted),
            (APP_TOKEN, &self.app),
            (DAPRD_TOKEN, &self.daprd),
        ]
        .map(|(key, value)| (key.to_owned(), ByteString(value.as_bytes().to_vec())))
        .into()
    }

    /// Returns the value of the Secret's `trilby.dev/token-times` annotation.
    pub fn times(&self) -> String {
        let times = self.api.iter().map(|token| match token.state {
            State::Added(since) => format!("-{since}"),
            State::Issued(since) => since.to_string(),
        });
        times.collect::<Vec<_>>().join(",")
    }

    /// Returns the digest of the token that daprd requires from the proxy.
    pub fn daprd_digest(&self) -> String {
        TokenDigest::of(self.daprd.as_bytes()).to_hexadecimal()
    }

    fn is_full(&self) -> bool {
        self.api.len() >= MAX_TOKENS
    }

    /// Returns the token that is issued to new pods.
    fn issued(&self) -> &str {
        let mut issued = self
            .api
            .iter()
            .filter(|token| matches!(token.state, State::Issued(_)));
        issued.next().map_or("", |token| &token.text)
    }

    /// Records `issued` as the current token, regardless of the timestamps. Pods currently get this
    /// token from the Secret.
    fn reconciled(mut self, issued: String, now: Timestamp) -> Self {
        if self.issued() != issued {
            self.api.retain(|token| token.text != issued);
            for token in &mut self.api {
                token.state = State::Issued(now);
            }
            let state = State::Issued(now);
            self.api.insert(
                0,
                Token {
                    text: issued,
                    state,
                },
            );
        }
        self
    }

    /// Drops the oldest token if no pod can still hold it. Returns true if the token was dropped.
    ///
    /// Any pod that was created before the next token was issued may hold the oldest token. Pods
    /// created up to one propagation delay later may also hold it, because they can read a stale
    /// copy of the Secret. The controller waits for a second propagation delay to make sure that it
    /// has observed all of these pods.
    fn drop_last(&mut self, inputs: RotationInputs) -> bool {
        let [.., next, _] = self.api.as_slice() else {
            return false;
        };
        let State::Issued(since) = next.state else {
            return false;
        };
        let safe = later(since, PROPAGATION_DELAY);
        let unused = inputs.now >= later(safe, PROPAGATION_DELAY)
            && inputs.oldest_pod.is_none_or(|oldest| oldest >= safe);
        unused && self.api.pop().is_some()
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = self.times();
        formatter
            .debug_struct("Tokens")
            .field("times", &times)
            .finish_non_exhaustive()
    }
}

pub(crate) fn text(secret: &Secret, key: &str) -> Option<String> {
    let bytes = secret.data.as_ref()?.get(key)?;
    let text = String::from_utf8(bytes.0.clone()).ok()?;
    (!text.is_empty()).then_some(text)
}

fn state(text: &str, now: Timestamp) -> State {
    match text.strip_prefix('-') {
        Some(since) => State::Added(since.parse().unwrap_or(now)),
        None => State::Issued(text.parse().unwrap_or(now)),
    }
}

/// Adds a duration to a timestamp, saturating at the maximum timestamp.
pub(crate) fn later(time: Timestamp, by: SignedDuration) -> Timestamp {
    time.checked_add(by).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests;
