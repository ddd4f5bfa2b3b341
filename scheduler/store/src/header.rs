//! The header of answers: who answers, and at which revision.

use trilby_proto::etcd::ResponseHeader;

/// There is one member, who leads.
pub(crate) const MEMBER: u64 = 1;

/// What each answer begins with.
pub(crate) fn header(revision: i64) -> ResponseHeader {
    ResponseHeader {
        member_id: MEMBER,
        revision,
        ..ResponseHeader::default()
    }
}
