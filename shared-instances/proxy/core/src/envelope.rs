//! The header with which a replica describes a call to a relay, and with which either returns a call.
//!
//! All calls to a relay use HTTP/2, so one TLS connection serves many of them. The header restores
//! what that hides.

use std::{fmt, str::FromStr};

/// Name of the header. Each side overwrites or removes it, so neither a caller nor the app can forge
/// it.
pub const HEADER: &str = "trilby-relay";

/// Value of [`HEADER`] in the response to a call that the app or daprd has not received.
pub const NOT_DELIVERED: &str = "not-delivered";

const OWN: &str = "proxy";

/// Value of [`HEADER`] in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// What the relay must do.
    pub action: Action,
    /// The app's port according to the instance. A port in the pod's own annotations takes precedence,
    /// because a rollout can change it.
    pub port: u16,
    /// True if the request comes from the proxy itself, like a health check or the deactivation of a
    /// moving actor. Such a request has a short deadline, so it skips `dapr.io/app-max-concurrency`.
    pub is_own: bool,
}

/// What a relay does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Deliver the request over HTTP/1.1.
    Http1,
    /// Deliver the request over HTTP/2.
    Http2,
    /// Only report whether the app listens.
    Probe,
}

/// The header's value is not an envelope.
#[derive(Debug, thiserror::Error)]
#[error("the header {HEADER} is invalid")]
pub struct InvalidEnvelope;

impl Action {
    const ALL: [Self; 3] = [Self::Http1, Self::Http2, Self::Probe];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Http1 => "http1",
            Self::Http2 => "http2",
            Self::Probe => "probe",
        }
    }
}

impl fmt::Display for Envelope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origin = if self.is_own { OWN } else { "daprd" };
        write!(formatter, "{} {} {origin}", self.action.as_str(), self.port)
    }
}

impl FromStr for Envelope {
    type Err = InvalidEnvelope;

    /// Ignores further words, because a pod keeps its relay when its instance is upgraded.
    fn from_str(text: &str) -> Result<Self, InvalidEnvelope> {
        let mut words = text.split(' ');
        let name = words.next();
        let mut actions = Action::ALL.into_iter();
        let action = actions.find(|action| Some(action.as_str()) == name);
        let port = words.next().and_then(|port| port.parse().ok());
        let (action, port) = action.zip(port).ok_or(InvalidEnvelope)?;
        let is_own = words.next() == Some(OWN);
        Ok(Self {
            action,
            port,
            is_own,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Relays of earlier releases read these values.
    #[test]
    fn format_is_stable() {
        for (action, text) in Action::ALL.into_iter().zip(["http1", "http2", "probe"]) {
            let envelope = Envelope {
                action,
                port: 80,
                is_own: true,
            };
            assert_eq!(envelope.to_string(), format!("{text} 80 proxy"));
            assert_eq!(format!("{text} 80 proxy more").parse().ok(), Some(envelope));
        }
        assert!("http1".parse::<Envelope>().is_err());
    }
}
