//! What somebody may see, as the API server says: it is asked, and nobody is impersonated.

use std::collections::{BTreeMap, BTreeSet};

use console_core::{Permission, Rights};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::authentication::v1::UserInfo;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client, Error};

/// Reviews that are asked for at once.
const AT_ONCE: usize = 50;

/// Somebody's rights in these namespaces. Most may see everything or little, so a review without a
/// namespace comes first.
pub(crate) async fn rights(
    client: &Client,
    user: &UserInfo,
    namespaces: BTreeSet<String>,
) -> Result<Rights, Error> {
    let all = Permission::all().map(|it| (String::new(), it));
    let everywhere = allowed(client, user, all.collect()).await?.into_iter();
    let everywhere: BTreeSet<Permission> = everywhere.map(|it| it.1).collect();
    let missing = Permission::all().filter(|it| !everywhere.contains(it));
    let missing: Vec<Permission> = missing.collect();
    let mut some = BTreeMap::<_, BTreeSet<_>>::new();
    if !missing.is_empty() {
        let pods = namespaces.into_iter().map(|it| (it, Permission::Pods));
        let seen = allowed(client, user, pods.collect()).await?;
        let within = |name: &String| missing.iter().map(|it| (name.clone(), *it)).collect();
        let others: Vec<Vec<_>> = seen.iter().map(|(name, _)| within(name)).collect();
        let others = allowed(client, user, others.concat()).await?;
        for (namespace, permission) in seen.into_iter().chain(others) {
            some.entry(namespace).or_default().insert(permission);
        }
    }
    Ok(Rights {
        everywhere,
        namespaces: some,
    })
}

/// Those of the requests that are answered with yes. An empty namespace stands for all.
async fn allowed(
    client: &Client,
    user: &UserInfo,
    requests: Vec<(String, Permission)>,
) -> Result<Vec<(String, Permission)>, Error> {
    let reviews = Api::all(client.clone());
    let answers = requests.into_iter().map(async |(namespace, permission)| {
        let review = review(user, &namespace, permission);
        let answer = reviews.create(&PostParams::default(), &review).await?;
        let is_allowed = answer.status.is_some_and(|it| it.allowed);
        Ok::<_, Error>(is_allowed.then_some((namespace, permission)))
    });
    let answers = stream::iter(answers).buffer_unordered(AT_ONCE);
    let answers: Vec<_> = answers.try_collect().await?;
    Ok(answers.into_iter().flatten().collect())
}

fn review(user: &UserInfo, namespace: &str, permission: Permission) -> SubjectAccessReview {
    let attributes = permission.attributes().map(|it| Some(it.to_owned()));
    let [verb, group, resource, subresource] = attributes;
    let attributes = ResourceAttributes {
        namespace: Some(namespace.to_owned()),
        verb,
        group,
        resource,
        subresource,
        ..ResourceAttributes::default()
    };
    let spec = SubjectAccessReviewSpec {
        user: user.username.clone(),
        groups: user.groups.clone(),
        uid: user.uid.clone(),
        extra: user.extra.clone(),
        resource_attributes: Some(attributes),
        ..SubjectAccessReviewSpec::default()
    };
    SubjectAccessReview {
        spec,
        ..SubjectAccessReview::default()
    }
}
