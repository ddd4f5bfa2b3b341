//! Validates API tokens.

use std::time::{Duration, Instant};

use secrecy::{ExposeSecret, SecretString};
use subtle::ConstantTimeEq;

/// The valid API tokens, including recently replaced tokens that are still in their grace period.
#[derive(Debug)]
pub struct Tokens {
    grace: Duration,
    current: Vec<SecretString>,
    former: Vec<(SecretString, Instant)>,
}

// === impl Tokens ===

impl Tokens {
    /// Creates an empty set. A replaced token stays valid for `grace`.
    pub fn new(grace: Duration) -> Self {
        Self {
            grace,
            current: Vec::new(),
            former: Vec::new(),
        }
    }

    /// Replaces the tokens with those in `text`, one per line, ignoring blank lines. Tokens that
    /// are no longer listed start their grace period.
    pub fn replace(&mut self, text: &str, now: Instant) {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let current: Vec<SecretString> = lines.map(SecretString::from).collect();
        let until = now + self.grace;
        self.former.retain(|(_, until)| *until > now);
        for token in std::mem::replace(&mut self.current, current) {
            if !is_among(&self.current, &token) {
                self.former.push((token, until));
            }
        }
    }

    /// Returns true if there are no current tokens. Tokens in their grace period are not counted.
    pub fn is_empty(&self) -> bool {
        self.current.is_empty()
    }

    /// Returns true if `presented` is a valid token. The comparison takes constant time.
    pub fn accepts(&self, presented: &[u8], now: Instant) -> bool {
        let former = self.former.iter();
        let former = former
            .filter(|(_, until)| *until > now)
            .map(|(token, _)| token);
        let valid = self.current.iter().chain(former);
        // Compare all tokens, so that the timing does not reveal which one matches.
        valid.fold(false, |matched, token| matched | equal(token, presented))
    }
}

fn is_among(tokens: &[SecretString], token: &SecretString) -> bool {
    let token = token.expose_secret().as_bytes();
    tokens.iter().any(|other| equal(other, token))
}

fn equal(token: &SecretString, presented: &[u8]) -> bool {
    token.expose_secret().as_bytes().ct_eq(presented).into()
}
