//! Checks that the messages of a Subscription can be delivered.

use std::collections::BTreeMap;

use smol_str::SmolStr;
use trilby_diagnostics::Reason::{DuplicateSubscription, NoAppPort, NoDeadLetterTopic};
use trilby_model::Kind;
use trilby_operator_core::resource::Resource;

use crate::finding::Findings;
use crate::{Facts, ObjectKey};

/// Subscriptions, grouped by namespace, pub/sub Component and topic.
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

pub(super) fn dead_letters(facts: &Facts, findings: &mut Findings) {
    for (key, spec) in facts.specs(Kind::Subscription) {
        if spec["deadLetterTopic"].as_str().is_none_or(str::is_empty) {
            findings.add(NoDeadLetterTopic, key, "spec.deadLetterTopic is not set");
        }
    }
}

pub(super) fn duplicates(facts: &Facts, findings: &mut Findings) {
    for ((_, _, topic), subscriptions) in topics(facts) {
        // The key is an app ID. `None` stands for a Subscription without scopes, which applies to
        // every app.
        let mut first_of = BTreeMap::<Option<&str>, &ObjectKey>::new();
        for (key, subscription) in subscriptions {
            let mut apps: Vec<_> = subscription
                .scopes()
                .iter()
                .map(|app| Some(&**app))
                .collect();
            let other = if apps.is_empty() {
                apps.push(None);
                first_of.values().next()
            } else {
                apps.iter().chain([&None]).find_map(|app| first_of.get(app))
            };
            if let Some(other) = other {
                let message = format!(
                    "Subscription {} also subscribes to topic {topic:?}",
                    other.name
                );
                findings.add(DuplicateSubscription, key, message);
            }
            first_of.extend(apps.into_iter().map(|app| (app, key)));
        }
    }
}

/// Reports apps that are in the scopes of a Subscription but have no app port. Subscriptions
/// without scopes are skipped. Every app loads such a Subscription, including apps that are not
/// meant to subscribe.
pub(super) fn app_ports(facts: &Facts, findings: &mut Findings) {
    let mut subscribers = BTreeMap::new();
    for (key, subscription) in facts
        .resources()
        .filter(|(_, resource)| resource.kind() == Kind::Subscription)
    {
        subscribers.extend(
            subscription
                .scopes()
                .iter()
                .map(|app| ((&*key.namespace, &**app), key)),
        );
    }
    for (key, workload) in facts.with_sidecar() {
        let app = (&*key.namespace, workload.app_id().unwrap_or_default());
        if let Some(subscription) = subscribers.get(&app)
            && !facts.settings(key).contains_key("dapr.io/app-port")
        {
            let message = format!(
                "the app is in the scopes of Subscription {}, but dapr.io/app-port is not set",
                subscription.name
            );
            findings.add(NoAppPort, key, message).related = Some((*subscription).clone().into());
        }
    }
}
