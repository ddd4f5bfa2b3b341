//! Takes a member back into etcd's cluster that has lost its data. etcd itself refuses one.

use std::time::Duration;

use proto::etcd::{
    Member, MemberAddRequest, MemberListRequest, MemberRemoveRequest, cluster_client::ClusterClient,
};
use tonic::{Request, Status};

use super::{Client, arguments::name_at};

/// Of each request. Without a quorum there is no answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What has to happen before a member without data starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Admission {
    /// Nothing: its cluster is new too.
    New,
    /// Nothing: it was added, and has not started since.
    Added,
    /// The others know it with data that it has no more, or at another URL, if by an ID at all.
    Replace(Option<u64>),
    /// This replica must be told of it first: as a further member it would cost the quorum.
    Unknown,
}

/// Has the cluster expect a member without data at this URL; `members` are as in
/// `--etcd-initial-cluster`. Returns whether the cluster has data.
///
/// # Errors
/// As etcd says: if it does not run, or a change is needed and there is no quorum for it. If
/// neither etcd nor `members` has the URL.
pub(crate) async fn admit(
    etcd: &Client,
    members: &[String],
    peer_url: &str,
) -> Result<bool, Status> {
    let name = name_at(members, peer_url);
    let mut cluster = ClusterClient::new(etcd.channel.clone());
    // A quorum may need this very member; whatever is changed needs one by itself.
    let list = MemberListRequest {
        linearizable: false,
    };
    let members = cluster
        .member_list(within(list))
        .await?
        .into_inner()
        .members;
    let admission = admission(&members, name, peer_url);
    if admission == Admission::Unknown {
        let remedy = format!("restart this replica with {peer_url} among its members");
        return Err(Status::not_found(remedy));
    }
    if let Admission::Replace(id) = admission {
        if let Some(id) = id {
            cluster
                .member_remove(within(MemberRemoveRequest { id }))
                .await?;
        }
        let peer_ur_ls = vec![peer_url.to_owned()];
        cluster
            .member_add(within(MemberAddRequest { peer_ur_ls }))
            .await?;
        tracing::warn!(
            peer_url,
            "etcd has a new member in place of one that lost its data"
        );
    }
    Ok(admission != Admission::New)
}

fn within<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(TIMEOUT);
    request
}

fn admission(members: &[Member], name: Option<&str>, peer_url: &str) -> Admission {
    let is_named = |member: &&Member| Some(&*member.name) == name;
    let is_at = |member: &&Member| member.peer_ur_ls.iter().any(|url| url == peer_url);
    match members.iter().find(is_at) {
        None if name.is_none() => Admission::Unknown,
        // etcd takes no further member while one is missing, as one whose address has changed.
        None => Admission::Replace(members.iter().find(is_named).map(|it| it.id)),
        Some(member) if !member.client_ur_ls.is_empty() => Admission::Replace(Some(member.id)),
        Some(member) if member.name.is_empty() => Admission::Added,
        Some(_) => Admission::New,
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::never_started("a", &[], Admission::New)]
    #[case::added_and_never_started("", &[], Admission::Added)]
    #[case::had_data("a", &["http://localhost:2379"], Admission::Replace(Some(7)))]
    fn only_one_that_had_data_is_replaced(
        #[case] name: &str,
        #[case] client_urls: &[&str],
        #[case] expected: Admission,
    ) {
        let member = Member {
            id: 7,
            name: name.to_owned(),
            peer_ur_ls: vec!["https://a:2380".to_owned()],
            client_ur_ls: client_urls.iter().map(ToString::to_string).collect(),
        };
        assert_eq!(admission(&[member], Some("a"), "https://a:2380"), expected);
    }

    #[rstest]
    #[case::was_removed("b=https://b:2380", Admission::Replace(None))]
    #[case::has_another_address("a=https://b:2380/", Admission::Replace(Some(7)))]
    #[case::is_not_expected_there("a=https://a:2380", Admission::Unknown)]
    fn one_at_an_unknown_url_replaces_the_member_of_its_name(
        #[case] entry: String,
        #[case] expected: Admission,
    ) {
        let member = Member {
            id: 7,
            name: "a".to_owned(),
            peer_ur_ls: vec!["https://a:2380".to_owned()],
            client_ur_ls: Vec::new(),
        };
        let (entries, url) = ([entry], "https://b:2380");
        let admission = admission(&[member], name_at(&entries, url), url);
        assert_eq!(admission, expected);
    }
}
