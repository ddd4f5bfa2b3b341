//! List, then watch, for ever.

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

/// A change of what is watched.
#[derive(Debug, Clone)]
pub enum Event<K> {
    /// All there is; what is not in it is gone.
    Reset(Vec<K>),
    /// An object as it is now.
    Apply(K),
    /// An object as it was when it went.
    Delete(K),
}

/// Objects of a list that are in memory at once, before they are reduced: some have 50 KB, of which
/// little is kept.
const PAGE: u32 = 100;

/// The first and the longest pause after an error.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

/// What kube's watcher says of `api`, for ever. Lists are read in pages, whatever `config` says.
/// After an error there is a pause, longer each time and with jitter.
///
/// kube's own adapter for that takes the beginning of a list for a success, so its pauses never
/// grow where lists fail.
pub fn events<K>(
    api: Api<K>,
    config: Config,
) -> impl Stream<Item = Result<watcher::Event<K>, watcher::Error>> + Send
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    stream! {
        let _counted = ActiveWatch::start();
        let config = config.page_size(PAGE);
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        for await event in watcher(api, config) {
            let is_begun = matches!(event, Ok(watcher::Event::Init | watcher::Event::InitApply(_)));
            let is_error = event.is_err();
            yield event;
            if is_error {
                backoff.wait().await;
            } else if !is_begun {
                backoff.reset();
            }
        }
    }
}

/// Follows the objects of `api` that `params` selects. The stream never ends; errors are logged
/// and retried, later each time, with jitter.
pub fn watch<K>(api: Api<K>, params: ListParams) -> impl Stream<Item = Event<K>> + Send
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    watch_reduced(api, K::kind(&()), params, Some)
}

/// The same, but of each object only that is kept which `reduce` makes of it, as soon as it is
/// read; those of which it makes nothing are passed over. So a list of any length needs little
/// memory. `kind` is the one that logs name.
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

/// The same of a kind that the API server may not know, or not let this process read: `is_missing` tells
/// by the error of a list. That is logged and told once, as none, until the kind can be listed.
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
    let (kind, mut was_missing) = (kind.into(), false);
    try_watch(api, params, reduce).filter_map(move |event| {
        let is_list = |error: &watcher::Error| match error {
            watcher::Error::InitialListFailed(error) => is_missing(error),
            _ => false,
        };
        let is_missing = event.as_ref().is_err_and(is_list);
        let is_known = std::mem::replace(&mut was_missing, is_missing) && is_missing;
        if let Err(error) = &event
            && !is_known
        {
            let (error, kind) = (chain(error), &*kind);
            tracing::warn!(error, kind, "cannot watch this kind; retrying");
        }
        let missing = (is_missing && !is_known).then_some(None);
        ready(event.ok().map(Some).or(missing))
    })
}

/// Its errors are not logged. It goes on after each.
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
            Arc,
            atomic::{AtomicBool, Ordering},
        },
    };

    use k8s_openapi::api::core::v1::Pod;
    use serde_json::json;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::{is_missing, testing::answers};

    #[tokio::test(start_paused = true)]
    async fn a_kind_that_comes_late_is_found() {
        let is_there = Arc::new(AtomicBool::new(false));
        let answer = Arc::clone(&is_there);
        let script = answers(move |_, _| {
            let items = json!({"metadata": {"resourceVersion": "1"}, "items": []});
            if answer.load(Ordering::Relaxed) {
                (200, items)
            } else {
                (404, json!({"code": 404}))
            }
        });
        let (api, params) = (Api::<Pod>::all(script.client()), ListParams::default());
        let mut events = pin!(watch_optional(api, "Pod", params, is_missing, Some));
        assert!(events.next().await.unwrap().is_none());
        let comes = async {
            sleep(Duration::from_hours(1)).await;
            is_there.store(true, Ordering::Relaxed);
            Instant::now()
        };
        let (event, since) = tokio::join!(events.next(), comes);
        assert!(matches!(event, Some(Some(Event::Reset(all))) if all.is_empty()));
        assert!(since.elapsed() <= Duration::from_secs(30), "{since:?}");
    }
}
