//! A request for a page, and the identity of its sender.

use axum::http::Uri;
use trilby_console_core::{Page, Query, User};

use crate::sessions::{Credential, Session};
use crate::tenant::Tenant;

/// The identity of the client, as determined by the listener that received the request.
#[derive(Clone)]
pub(crate) enum Caller {
    /// A client of the local listener, on the same host or in the same pod. It can see everything
    /// that the console can read.
    Local,
    /// An authenticated user of the login listener.
    LoggedIn(Session),
}

/// A parsed request for a page.
pub(crate) struct PageRequest {
    pub(crate) caller: Caller,
    pub(crate) path: String,
    /// The requested page, or `None` if the path is unknown.
    pub(crate) page: Option<Page>,
    pub(crate) query: Query,
}

// === impl Caller ===

impl Caller {
    pub(crate) fn session(&self) -> Option<&Session> {
        match self {
            Self::Local => None,
            Self::LoggedIn(session) => Some(session),
        }
    }

    pub(crate) fn user(&self) -> Option<User<'_>> {
        let session = self.session()?;
        Some(User {
            name: session.user.username.as_deref()?,
            can_log_out: session.credential == Credential::Cookie,
        })
    }

    pub(crate) fn tenant(&self) -> Tenant {
        match self {
            Self::Local => Tenant::Local,
            Self::LoggedIn(session) => session.tenant.clone(),
        }
    }
}

// === impl PageRequest ===

impl PageRequest {
    pub(crate) fn new(caller: Caller, uri: &Uri, query: Query) -> Self {
        Self {
            caller,
            path: uri.path().to_owned(),
            page: Page::parse(uri.path()),
            query,
        }
    }
}
