//! The secrets of a pending OIDC login, and their encoding in a cookie.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use openidconnect::{CsrfToken, Nonce, PkceCodeVerifier};

/// A pending login. Its three secrets are independent random values in base64url encoding.
pub(crate) struct Attempt {
    /// The OAuth `state` parameter. It ties the callback to the browser that started the login.
    pub(super) state: CsrfToken,
    /// The OIDC nonce, which ties the ID token to this login.
    pub(super) nonce: Nonce,
    /// The PKCE verifier, which ties the authorization code to this login.
    pub(super) verifier: PkceCodeVerifier,
}

impl Attempt {
    /// Returns the cookie value `<state>.<nonce>.<verifier>`.
    pub(crate) fn to_cookie(&self) -> String {
        let state = self.state.secret();
        let nonce = self.nonce.secret();
        format!("{state}.{nonce}.{}", self.verifier.secret())
    }

    /// Parses a cookie value. Returns `None` if the value is malformed, or if its state differs
    /// from the `state` parameter of the callback.
    pub(crate) fn from_cookie(cookie: &str, callback_state: &str) -> Option<Self> {
        let (state, rest) = cookie.split_once('.')?;
        let (nonce, verifier) = rest.split_once('.')?;
        verify_slices_are_equal(state.as_bytes(), callback_state.as_bytes()).ok()?;
        Some(Self {
            state: CsrfToken::new(state.to_owned()),
            nonce: Nonce::new(nonce.to_owned()),
            verifier: PkceCodeVerifier::new(verifier.to_owned()),
        })
    }
}
