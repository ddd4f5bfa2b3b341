//! Subscriptions: whether their messages arrive.

use std::collections::BTreeMap;

use smol_str::SmolStr;
use trilby_diagnostics::Reason::{DuplicateSubscription, NoAppPort, NoDeadLetterTopic};
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;

use crate::finding::Findings;
use crate::{Facts, ObjectKey};

/// Subscriptions by namespace, pub/sub and topic.
pub(super) type Topics<'a> =
    BTreeMap<(&'a str, SmolStr, SmolStr), Vec<(&'a ObjectKey, &'a Resource)>>;

pub(super) fn topics(facts: &Facts) -> Topics<'_> {
    let mut topics = Topics::new();
    for (key, spec) in facts.specs(Kind::Subscription) {
        let name = |field: &str| spec[field].as_str().unwrap_or_default().into();
        let topic = topics.entry((&key.namespace, name("pubsubname"), name("topic")));
        topic.or_default().push((key, &facts.resources[key]));
    }
    topics
}

pub(super) fn dead_letters(facts: &Facts, found: &mut Findings) {
    for (key, spec) in facts.specs(Kind::Subscription) {
        if spec["deadLetterTopic"].as_str().is_none_or(str::is_empty) {
            found.add(NoDeadLetterTopic, key, "it has no dead letter topic");
        }
    }
}

pub(super) fn duplicates(facts: &Facts, found: &mut Findings) {
    for ((_, _, topic), subscriptions) in topics(facts) {
        // Without scopes it is for every app, which is none here.
        let mut first_of = BTreeMap::<Option<&str>, &ObjectKey>::new();
        for (key, subscription) in subscriptions {
            let mut apps: Vec<_> = subscription.scopes().iter().map(|it| Some(&**it)).collect();
            let other = if apps.is_empty() {
                apps.push(None);
                first_of.values().next()
            } else {
                apps.iter().chain([&None]).find_map(|it| first_of.get(it))
            };
            if let Some(other) = other {
                let message = format!("Subscription {} is for {topic:?} too", other.name);
                found.add(DuplicateSubscription, key, message);
            }
            first_of.extend(apps.into_iter().map(|app| (app, key)));
        }
    }
}

/// One without scopes is also loaded by apps that are not meant.
pub(super) fn app_ports(facts: &Facts, found: &mut Findings) {
    let mut subscribers = BTreeMap::new();
    for (key, it) in facts
        .resources()
        .filter(|it| it.1.kind() == Kind::Subscription)
    {
        subscribers.extend(
            it.scopes()
                .iter()
                .map(|app| ((&*key.namespace, &**app), key)),
        );
    }
    for (key, workload) in facts.with_sidecar() {
        let app = (&*key.namespace, workload.app_id().unwrap_or_default());
        let has_port = || facts.settings(key).contains_key("dapr.io/app-port");
        if let Some(subscription) = subscribers.get(&app).filter(|_| !has_port()) {
            let message = format!(
                "Subscription {} is for this app, which has no dapr.io/app-port",
                subscription.name
            );
            found.add(NoAppPort, key, message).related = Some((*subscription).clone().into());
        }
    }
}
