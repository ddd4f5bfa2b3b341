//! User and password of an etcd that wants them, and the token that it gives for them.

use std::sync::Arc;

use parking_lot::RwLock;
use tonic::{
    Code, Request, Status,
    metadata::{Ascii, MetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::Channel,
};
use trilby_proto::etcd::{AuthenticateRequest, auth_client::AuthClient};

/// What etcd says if it wants no credentials.
const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";

/// A channel whose requests carry the token.
pub(super) type Authenticated = InterceptedService<Channel, Credentials>;

/// Adds the token to each request. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    user: Option<Arc<AuthenticateRequest>>,
    token: Arc<RwLock<Option<MetadataValue<Ascii>>>>,
}

// === impl Credentials ===

impl Credentials {
    /// None if there is no user.
    pub(crate) fn new(name: &str, password: &str) -> Self {
        let user = AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        };
        Self {
            user: (!name.is_empty()).then(|| Arc::new(user)),
            token: Arc::default(),
        }
    }

    /// Whether a new token may help: the old one ends after some minutes, or with etcd.
    pub(super) fn are_refused(&self, status: &Status) -> bool {
        let is_refused = status.code() == Code::Unauthenticated
            // Without a token at all.
            || status.message() == "etcdserver: user name is empty";
        self.user.is_some() && is_refused
    }

    /// Gets a token.
    ///
    /// # Errors
    /// If the password is wrong, or nobody answers.
    pub(super) async fn renew(&self, channel: &Authenticated) -> Result<(), Status> {
        let Some(user) = &self.user else {
            return Ok(());
        };
        let mut client = AuthClient::new(channel.clone());
        let token = match client.authenticate(AuthenticateRequest::clone(user)).await {
            Ok(answer) => answer.into_inner().token.parse().ok(),
            Err(status) if status.message() == NOT_ENABLED => None,
            Err(status) => return Err(status),
        };
        *self.token.write() = token;
        Ok(())
    }
}

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &*self.token.read() {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}
