//! Authentication to an external etcd. The client sends a username and password, and receives a
//! token.

use std::sync::Arc;

use parking_lot::RwLock;
use tonic::{
    Code, Request, Status,
    metadata::{Ascii, MetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::Channel,
};
use trilby_proto::etcd::{AuthenticateRequest, auth_client::AuthClient};

/// The error message that etcd returns if authentication is disabled.
const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";

/// A gRPC channel that adds the auth token to each request.
pub(crate) type Authenticated = InterceptedService<Channel, Credentials>;

/// An interceptor that adds etcd's auth token to each request. Clones share the token.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    user: Option<Arc<AuthenticateRequest>>,
    token: Arc<RwLock<Option<MetadataValue<Ascii>>>>,
}

// === impl Credentials ===

impl Credentials {
    /// Creates credentials for a user. An empty `name` disables authentication.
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

    /// Returns true if `status` is an authentication error that a new token may fix. A token
    /// expires after a few minutes or when etcd restarts.
    pub(super) fn are_rejected(&self, status: &Status) -> bool {
        let is_rejected = status.code() == Code::Unauthenticated
            // etcd returns this error if the request has no token.
            || status.message() == "etcdserver: user name is empty";
        self.user.is_some() && is_rejected
    }

    /// Authenticates with etcd and stores the new token.
    ///
    /// # Errors
    /// Returns an error if the credentials are wrong or etcd is unreachable.
    pub(super) async fn renew(&self, channel: &Authenticated) -> Result<(), Status> {
        let Some(user) = &self.user else {
            return Ok(());
        };
        let mut client = AuthClient::new(channel.clone());
        let token = match client.authenticate(AuthenticateRequest::clone(user)).await {
            Ok(response) => response.into_inner().token.parse().ok(),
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
