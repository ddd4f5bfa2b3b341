//! Validates and authorizes the messages of sidecars. The checks run in the same order as in Dapr
//! (`pkg/placement/internal/authorizer`).

use trilby_identity_core::Workload;

use crate::host::{Host, Operation};

/// The maximum size that one host may add to the table, in bytes. This is an eighth of the table,
/// and enough for 4,000 ordinary types. Dapr's table repeats all types of a host for each of them,
/// and so holds fewer than 1,000.
const MAX_HOST_BYTES: usize = 512 << 10;
/// The maximum length of each name in a message, in bytes. For comparison, a DNS name has at most
/// 253 bytes.
const MAX_NAME_BYTES: usize = 512;

/// The identity of the client that opened a stream.
#[derive(Clone, Debug)]
pub enum Client {
    /// The server runs without TLS, so the app ID and namespace in messages are not verified.
    Plain,
    /// The client uses TLS, but has no SPIFFE ID that contains a namespace and an app ID.
    Unidentified,
    /// The client presented a certificate for this workload. The trust domain is not checked.
    Workload(Workload),
}

/// The reason why a sidecar's message was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AuthorizeError {
    /// mTLS is enabled, and the client certificate does not identify a workload.
    #[error("the client certificate does not identify a workload")]
    Unidentified,
    /// The message has a version but no operation, so it could be a report or an acknowledgment.
    #[error("a host message with a version must specify an operation")]
    VersionWithoutOperation,
    /// The app ID or the namespace in the message is empty.
    #[error("a host message must specify an app ID and a namespace")]
    Anonymous,
    /// A name exceeds the length limit. Names need their own limit, because no quota covers them
    /// and they stay in memory while the stream is open.
    #[error("field {0} of the host message must not exceed {MAX_NAME_BYTES} bytes")]
    TooLong(&'static str),
    /// The app ID in the message differs from the one in the client certificate.
    #[error("app ID {claimed} does not match the one in the client's SPIFFE ID ({actual})")]
    AppId {
        /// The app ID in the message.
        claimed: String,
        /// The app ID in the client certificate.
        actual: String,
    },
    /// The namespace in the message differs from the one in the client certificate.
    #[error("namespace {claimed} does not match the one in the client's SPIFFE ID ({actual})")]
    Namespace {
        /// The namespace in the message.
        claimed: String,
        /// The namespace in the client certificate.
        actual: String,
    },
    /// The host's actor types would take too much of the table, which all hosts of the namespace
    /// share.
    #[error("the host's actor types take more than {} KiB of the placement table", MAX_HOST_BYTES >> 10)]
    TooManyTypes,
    /// The host reports an internal actor type of another app, such as a workflow type. Clients
    /// depend on the exact error text.
    #[error("entity {entity} is not allowed for app ID {app_id} in namespace {namespace}")]
    Entity {
        /// The rejected actor type.
        entity: String,
        /// The app ID of the host that reported the type.
        app_id: String,
        /// The namespace of the host that reported the type.
        namespace: String,
    },
}

/// Checks that `client` is allowed to send the message `host`.
///
/// # Errors
/// Returns an error if the client has no identity, or if the message is incomplete or too large.
/// Also returns an error if the message claims another app's identity or internal actor types.
pub fn authorize(client: &Client, host: &Host) -> Result<(), AuthorizeError> {
    if matches!(client, Client::Unidentified) {
        return Err(AuthorizeError::Unidentified);
    }
    if host.operation == Operation::Unknown && host.version.is_some() {
        return Err(AuthorizeError::VersionWithoutOperation);
    }
    if host.id.is_empty() || host.namespace.is_empty() {
        return Err(AuthorizeError::Anonymous);
    }
    check_lengths(host)?;
    if let Client::Workload(workload) = client {
        check_identity(workload, host)?;
    }
    check_entities(host)?;
    if host.table_bytes() > MAX_HOST_BYTES {
        return Err(AuthorizeError::TooManyTypes);
    }
    Ok(())
}

fn check_lengths(host: &Host) -> Result<(), AuthorizeError> {
    let fields = [
        ("name", &host.name),
        ("id", &host.id),
        ("pod", &host.pod),
        ("namespace", &host.namespace),
    ];
    let long = fields.iter().find(|(_, text)| text.len() > MAX_NAME_BYTES);
    long.map_or(Ok(()), |(field, _)| Err(AuthorizeError::TooLong(field)))
}

fn check_identity(workload: &Workload, host: &Host) -> Result<(), AuthorizeError> {
    if host.id != workload.app_id {
        let claimed = host.id.clone();
        let actual = workload.app_id.clone();
        return Err(AuthorizeError::AppId { claimed, actual });
    }
    if host.namespace != workload.namespace {
        let claimed = host.namespace.clone();
        let actual = workload.namespace.clone();
        return Err(AuthorizeError::Namespace { claimed, actual });
    }
    Ok(())
}

fn check_entities(host: &Host) -> Result<(), AuthorizeError> {
    match host
        .entities
        .iter()
        .find(|entity| !is_entity_allowed(entity, host))
    {
        None => Ok(()),
        Some(entity) => Err(AuthorizeError::Entity {
            entity: entity.clone(),
            app_id: host.id.clone(),
            namespace: host.namespace.clone(),
        }),
    }
}

/// Returns true if the host may report this actor type.
///
/// A type named `dapr.internal.<namespace>.<app ID>[.suffix]` is reserved for the app that it
/// names. Any host may report any other type. The name is matched by prefix rather than split at
/// dots, because namespaces outside Kubernetes may contain dots.
fn is_entity_allowed(entity: &str, host: &Host) -> bool {
    let Some(internal) = strip_segments(entity, "dapr.internal") else {
        return true;
    };
    strip_segments(internal, &host.namespace)
        .is_some_and(|app| strip_segments(app, &host.id).is_some())
}

/// Strips `prefix` and the following dot from `name`. Returns an empty string if `name` equals
/// `prefix`. Returns `None` if `name` neither equals `prefix` nor starts with `prefix` and a dot.
fn strip_segments<'n>(name: &'n str, prefix: &str) -> Option<&'n str> {
    let rest = name.strip_prefix(prefix)?;
    if rest.is_empty() {
        Some(rest)
    } else {
        rest.strip_prefix('.')
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn host(id: &str, namespace: &str, entities: &[&str]) -> Host {
        Host {
            id: id.into(),
            namespace: namespace.into(),
            entities: entities.iter().map(ToString::to_string).collect(),
            ..Host::default()
        }
    }

    fn workload(app_id: &str, namespace: &str) -> Client {
        let id = format!("spiffe://elsewhere/ns/{namespace}/{app_id}");
        let id = id.parse::<trilby_identity_core::SpiffeId>().unwrap();
        Client::Workload(Workload::try_from(&id).unwrap())
    }

    #[rstest]
    #[case("mytype", true)]
    #[case("dapr", true)]
    #[case("daprx.internal", true)]
    #[case("dapr.internal", false)]
    #[case("dapr.internal.", false)]
    #[case("dapr.internal.default", false)]
    #[case("dapr.internal.default.", false)]
    #[case("dapr.internal.default.app-1", true)]
    #[case("dapr.internal.default.app-1.workflow", true)]
    #[case("dapr.internal.default.app-1.bar.foo", true)]
    #[case("dapr.internal.default.app-2", false)]
    #[case("dapr.internal.other.app-1", false)]
    fn reserves_internal_types_for_their_app(#[case] entity: &str, #[case] allowed: bool) {
        let host = host("app-1", "default", &["free", entity]);
        for client in [Client::Plain, workload("app-1", "default")] {
            assert_eq!(authorize(&client, &host).is_ok(), allowed, "{entity}");
        }
    }

    #[rstest]
    #[case("dapr.internal.my.team.app-1", true)]
    #[case("dapr.internal.my.team.app-1.workflow", true)]
    #[case("dapr.internal.my.team.app-10", false)]
    #[case("dapr.internal.my.app-1", false)]
    fn namespaces_may_contain_dots(#[case] entity: &str, #[case] allowed: bool) {
        let host = host("app-1", "my.team", &[entity]);
        assert_eq!(authorize(&Client::Plain, &host).is_ok(), allowed);
    }

    #[test]
    fn entity_error_has_the_text_that_clients_expect() {
        let error = authorize(&Client::Plain, &host("a", "ns", &["dapr.internal"])).unwrap_err();
        assert_eq!(
            error.to_string(),
            "entity dapr.internal is not allowed for app ID a in namespace ns"
        );
    }

    #[rstest]
    #[case::matching_identity("app-1", "default", None)]
    #[case::no_namespace("app-1", "", Some(AuthorizeError::Anonymous))]
    #[case::no_id("", "default", Some(AuthorizeError::Anonymous))]
    #[case::other_app("app-2", "default",
        Some(AuthorizeError::AppId { claimed: "app-2".into(), actual: "app-1".into() }))]
    #[case::other_namespace("app-1", "foo",
        Some(AuthorizeError::Namespace { claimed: "foo".into(), actual: "default".into() }))]
    fn compares_claims_with_the_certificate(
        #[case] id: &str,
        #[case] namespace: &str,
        #[case] error: Option<AuthorizeError>,
    ) {
        let result = authorize(&workload("app-1", "default"), &host(id, namespace, &[]));
        assert_eq!(result.err(), error);
    }

    #[test]
    fn version_requires_operation_but_operation_does_not_require_version() {
        let mut host = host("a", "ns", &[]);
        host.version = Some(0);
        assert_eq!(
            authorize(&Client::Plain, &host),
            Err(AuthorizeError::VersionWithoutOperation)
        );
        host.operation = Operation::Lock;
        host.version = None;
        assert_eq!(authorize(&Client::Plain, &host), Ok(()));
    }

    #[test]
    fn checks_client_identity_first() {
        let result = authorize(&Client::Unidentified, &Host::default());
        assert_eq!(result, Err(AuthorizeError::Unidentified));
    }

    #[rstest]
    #[case("name", |host: &mut Host, text| host.name = text)]
    #[case("id", |host: &mut Host, text| host.id = text)]
    #[case("pod", |host: &mut Host, text| host.pod = text)]
    #[case("namespace", |host: &mut Host, text| host.namespace = text)]
    fn rejects_name_over_length_limit(
        #[case] field: &'static str,
        #[case] set: fn(&mut Host, String),
    ) {
        let mut host = host("app", "default", &[]);
        set(&mut host, "x".repeat(MAX_NAME_BYTES));
        assert_eq!(authorize(&Client::Plain, &host), Ok(()));
        set(&mut host, "x".repeat(MAX_NAME_BYTES + 1));
        let error = AuthorizeError::TooLong(field);
        assert_eq!(authorize(&Client::Plain, &host), Err(error));
    }

    #[test]
    fn rejects_host_with_too_many_actor_types() {
        let mut host = Host {
            name: "10.0.0.1:50002".into(),
            ..host("app", "default", &[])
        };
        host.entities = (0..4_000).map(|number| format!("type-{number}")).collect();
        assert_eq!(authorize(&Client::Plain, &host), Ok(()));
        host.entities = (0..80_000).map(|number| format!("{number:06}")).collect();
        assert_eq!(
            authorize(&Client::Plain, &host),
            Err(AuthorizeError::TooManyTypes)
        );
    }
}
