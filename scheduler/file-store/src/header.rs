//! The response header, which contains the member ID and the revision.

use trilby_proto::etcd::ResponseHeader;

/// ID of the store's only member, which is always the leader.
pub(crate) const MEMBER_ID: u64 = 1;

/// Returns the response header for `revision`.
pub(crate) fn header(revision: i64) -> ResponseHeader {
    ResponseHeader {
        member_id: MEMBER_ID,
        revision,
        ..ResponseHeader::default()
    }
}
