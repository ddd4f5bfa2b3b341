//! List-and-watch streams that retry forever.

use std::{borrow::Cow, fmt::Debug, time::Duration};

use async_stream::stream;
use futures::{Stream, StreamExt, future::ready};
use kube::{
    Api, Resource,
    api::ListParams,
    runtime::watcher::{self, Config, watcher},
};
use serde::de::DeserializeOwned;
use trilby_runtime::{ActiveWatch, Backoff, chain};

use crate::is_forbidden;

/// A change to the watched objects.
#[derive(Debug, Clone)]
pub enum Event<K> {
    /// The complete set of objects, as returned by a list request. Any object that is not included
    /// no longer exists.
    Reset(Vec<K>),
    /// An object was created or updated.
    Apply(K),
    /// An object was deleted. Holds its last known state.
    Delete(K),
}

impl<K> Event<K> {
    /// Converts the objects of the event, and skips those for which `convert` returns `None`.
    /// Returns `None` if the event was about one object that is skipped.
    pub fn filter_map<T>(&self, convert: impl Fn(&K) -> Option<T>) -> Option<Event<T>> {
        match self {
            Self::Reset(all) => Some(Event::Reset(all.iter().filter_map(convert).collect())),
            Self::Apply(object) => convert(object).map(Event::Apply),
            Self::Delete(object) => convert(object).map(Event::Delete),
        }
    }
}

/// Number of objects per page of a list. Pages are small because a whole page is held in memory
/// before unneeded fields are dropped. A single object can take 50 KB.
const PAGE_SIZE: u32 = 100;

/// Initial and maximum backoff after a watch error.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

/// Number of consecutive refusals after which a kind counts as unavailable. The attempts span at
/// least three seconds. A starting API server returns 403 for about one second.
const CONFIRMING_REFUSALS: u32 = 3;

/// Streams the events of kube's watcher for `api`, and never ends. Lists are always paginated,
/// regardless of `config`. Errors are followed by exponential backoff with jitter.
///
/// This function does not use kube's backoff adapter. That adapter treats the start of a list
/// request as a success, so its delay never grows when list requests keep failing.
pub fn events<K>(
    api: Api<K>,
    config: Config,
) -> impl Stream<Item = Result<watcher::Event<K>, watcher::Error>> + Send
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    stream! {
        let _counted = ActiveWatch::start();
        let config = config.page_size(PAGE_SIZE);
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        for await event in watcher(api, config) {
            let is_listing = matches!(event, Ok(watcher::Event::Init | watcher::Event::InitApply(_)));
            let is_error = event.is_err();
            if has_expired(&event) {
                backoff.reset();
            }
            yield event;
            if is_error {
                backoff.wait().await;
            } else if !is_listing {
                backoff.reset();
            }
        }
    }
}

/// Returns true if the API server has discarded the history that a watch needs, as it does when it
/// restarts. The server works again, so the list must not wait for the backoff of the outage.
fn has_expired<T>(event: &Result<T, watcher::Error>) -> bool {
    matches!(event, Err(watcher::Error::WatchError(status)) if status.code == 410)
}

/// Watches the objects in `api` that match `params`. The stream never ends. Errors are logged and
/// retried with exponential backoff and jitter.
pub fn watch<K>(api: Api<K>, params: ListParams) -> impl Stream<Item = Event<K>> + Send
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    watch_reduced(api, K::kind(&()), params, Some)
}

/// Watches objects like [`watch`], but keeps only the value that `reduce` returns for each object.
/// An object is skipped if `reduce` returns `None`.
///
/// `reduce` is applied as each object is read, so even a long list needs little memory. `kind` is
/// used in log messages.
pub fn watch_reduced<K, T>(
    api: Api<K>,
    kind: impl Into<Cow<'static, str>>,
    params: ListParams,
    reduce: impl Fn(K) -> Option<T> + Send + 'static,
) -> impl Stream<Item = Event<T>> + Send
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Send + 'static,
{
    watch_optional(api, kind, params, |_| false, reduce).filter_map(ready)
}

/// Watches objects like [`watch_reduced`], but tolerates an unavailable kind. A kind is unavailable
/// if it is not installed or if this process may not read it.
///
/// `is_missing` returns true for list errors that indicate an unavailable kind. The stream logs such
/// an error once, yields `None` once, and retries the list request until it succeeds.
///
/// A transient error must not make objects disappear. The stream therefore yields `None` only after
/// the error has repeated, except for a 404 before the first list. After the first list, a 403 never
/// yields `None`, so the caller keeps the objects that it knows.
pub fn watch_optional<K, T>(
    api: Api<K>,
    kind: impl Into<Cow<'static, str>>,
    params: ListParams,
    is_missing: fn(&kube::Error) -> bool,
    reduce: impl Fn(K) -> Option<T> + Send + 'static,
) -> impl Stream<Item = Option<Event<T>>> + Send
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Send + 'static,
{
    let kind = kind.into();
    let mut refusals = 0_u32;
    let mut was_listed = false;
    try_watch(api, params, reduce).filter_map(move |event| {
        let error = match event {
            Ok(event) => {
                refusals = 0;
                was_listed = true;
                return ready(Some(Some(event)));
            }
            Err(error) => error,
        };
        let refusal = match &error {
            watcher::Error::InitialListFailed(error) if is_missing(error) => Some(error),
            _ => None,
        };
        refusals = refusal.map_or(0, |_| refusals.saturating_add(1));
        if refusals <= 1 {
            let error = chain(&error);
            let kind = &*kind;
            tracing::warn!(error, kind, "failed to watch resources; retrying");
        }
        let needed = refusal.and_then(|error| needed_refusals(error, was_listed));
        ready((needed == Some(refusals)).then_some(None))
    })
}

/// Returns how often a list request must fail with `error` before the kind counts as unavailable.
/// Returns `None` if the kind never does.
fn needed_refusals(error: &kube::Error, was_listed: bool) -> Option<u32> {
    match (is_forbidden(error), was_listed) {
        (false, false) => Some(1),
        (true, true) => None,
        _ => Some(CONFIRMING_REFUSALS),
    }
}

/// Watches objects and keeps only the value that `reduce` returns for each object. Yields errors
/// instead of logging them, and continues after each error.
fn try_watch<K, T>(
    api: Api<K>,
    params: ListParams,
    reduce: impl Fn(K) -> Option<T> + Send + 'static,
) -> impl Stream<Item = Result<Event<T>, watcher::Error>> + Send
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Send + 'static,
{
    let config = Config {
        label_selector: params.label_selector,
        field_selector: params.field_selector,
        ..Config::default()
    };
    stream! {
        let mut listed = Vec::new();
        for await event in events(api, config) {
            let event = match event {
                Ok(watcher::Event::Init) => {
                    listed = Vec::new();
                    continue;
                }
                Ok(watcher::Event::InitApply(object)) => {
                    listed.extend(reduce(object));
                    continue;
                }
                Ok(watcher::Event::InitDone) => Ok(Event::Reset(std::mem::take(&mut listed))),
                Ok(watcher::Event::Apply(object)) => match reduce(object) {
                    Some(object) => Ok(Event::Apply(object)),
                    None => continue,
                },
                Ok(watcher::Event::Delete(object)) => match reduce(object) {
                    Some(object) => Ok(Event::Delete(object)),
                    None => continue,
                },
                Err(error) => Err(error),
            };
            yield event;
        }
    }
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use std::{
        pin::pin,
        sync::{
            Arc, OnceLock,
            atomic::{AtomicBool, Ordering},
        },
    };

    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::{is_missing, testing::scripted_api};

    #[tokio::test(start_paused = true)]
    async fn lists_soon_after_a_restarted_api_server_has_responded() {
        let outage_end = Instant::now() + Duration::from_mins(5);
        let responded = Arc::new(OnceLock::new());
        let first_response = Arc::clone(&responded);
        let has_listed = AtomicBool::new(false);
        let script = scripted_api(move |_, _| {
            // The first request is a list, and so is the one after the expired watch.
            if !has_listed.swap(true, Ordering::Relaxed) || first_response.get().is_some() {
                return (
                    200,
                    json!({"metadata": {"resourceVersion": "1"}, "items": []}),
                );
            }
            if Instant::now() < outage_end {
                return (500, json!({"code": 500}));
            }
            first_response.get_or_init(Instant::now);
            (200, json!({"type": "ERROR", "object": {"code": 410}}))
        });
        let events = watch(Api::<Pod>::all(script.client()), ListParams::default());
        assert!(matches!(
            pin!(events).skip(1).next().await,
            Some(Event::Reset(_))
        ));
        let delay = responded.get().unwrap().elapsed();
        assert!(delay <= Duration::from_secs(2), "{delay:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn finds_kind_that_is_installed_later() {
        let is_installed = Arc::new(AtomicBool::new(false));
        let is_served = Arc::clone(&is_installed);
        let script = scripted_api(move |_, _| {
            let items = json!({"metadata": {"resourceVersion": "1"}, "items": []});
            if is_served.load(Ordering::Relaxed) {
                (200, items)
            } else {
                (404, json!({"code": 404}))
            }
        });
        let api = Api::<Pod>::all(script.client());
        let params = ListParams::default();
        let mut events = pin!(watch_optional(api, "Pod", params, is_missing, Some));
        assert!(events.next().await.unwrap().is_none());
        let install = async {
            sleep(Duration::from_hours(1)).await;
            is_installed.store(true, Ordering::Relaxed);
            Instant::now()
        };
        let (event, since) = tokio::join!(events.next(), install);
        assert!(matches!(event, Some(Some(Event::Reset(all))) if all.is_empty()));
        assert!(since.elapsed() <= Duration::from_secs(30), "{since:?}");
    }
}
