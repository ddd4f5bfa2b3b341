//! Groups callers into tenants. The console applies its resource limits per tenant.

use k8s_openapi::api::authentication::v1::UserInfo;

/// The callers that share one set of limits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Tenant {
    /// All callers of the loopback listener.
    Local,
    /// All service accounts of one namespace. These service accounts share one set of limits,
    /// because the namespace's owner can create any number of them.
    Namespace(String),
    /// A user that is not a service account.
    User(String),
}

impl Tenant {
    /// Returns the tenant of an authenticated user.
    pub(crate) fn of(user: &UserInfo) -> Self {
        let name = user.username.as_deref().unwrap_or_default();
        let account = name.strip_prefix("system:serviceaccount:");
        match account.and_then(|account| account.split_once(':')) {
            Some((namespace, _)) => Self::Namespace(namespace.to_owned()),
            None => Self::User(name.to_owned()),
        }
    }
}
