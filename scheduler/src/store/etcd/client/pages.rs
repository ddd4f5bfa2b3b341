//! Reads all keys that have a given prefix, one page at a time.

use tonic::{Code, Status};
use trilby_proto::etcd::{KeyValue, RangeRequest, RangeResponse};
use trilby_scheduler_core::etcd::pagination::{PageSummary, Paginator};

use super::Client;

/// A paginated read of all keys with a prefix.
///
/// Each page is read at the latest revision, so a compaction cannot interrupt the read. A key that
/// exists during the whole read is returned exactly once.
#[derive(Debug)]
pub(crate) struct Pages {
    etcd: Client,
    paginator: Paginator,
}

/// One page of consecutive keys with their values.
#[derive(Debug)]
pub(crate) struct Page {
    /// The keys in ascending order. May be empty.
    pub(crate) keys: Vec<KeyValue>,
    /// The revision at which the page was read.
    pub(crate) revision: i64,
}

// === impl Pages ===

impl Pages {
    /// Starts reading the keys with a prefix, at most `max_keys` per page.
    pub(crate) fn new(etcd: &Client, prefix: &str, max_keys: usize) -> Self {
        Self {
            etcd: etcd.clone(),
            paginator: Paginator::new(prefix, max_keys),
        }
    }

    /// Returns the next page, or `None` after the last one. There is always a first page.
    ///
    /// # Errors
    /// Returns an error if etcd rejects the request or a single value exceeds the message size
    /// limit.
    pub(crate) async fn next(&mut self) -> Result<Option<Page>, Status> {
        while let Some(request) = self.paginator.request() {
            let response = self.etcd.range(RangeRequest {
                key: request.start.into(),
                range_end: request.end.into(),
                limit: request.limit.try_into().unwrap_or(i64::MAX),
                ..RangeRequest::default()
            });
            match response.await {
                Ok(response) => return Ok(Some(self.advance(response))),
                Err(status) if is_too_large(&status) && self.paginator.shrink() => {}
                Err(status) => return Err(status),
            }
        }
        Ok(None)
    }

    fn advance(&mut self, response: RangeResponse) -> Page {
        let keys = response.kvs;
        let bounds = if response.more {
            keys.first().zip(keys.last())
        } else {
            None
        };
        let sizes = keys.iter().map(|found| found.key.len() + found.value.len());
        self.paginator.advance(PageSummary {
            truncated: bounds.map(|(first, last)| (&*first.key, &*last.key)),
            count: response.count.try_into().unwrap_or_default(),
            largest: sizes.max().unwrap_or_default(),
        });
        Page {
            keys,
            revision: response.header.unwrap_or_default().revision,
        }
    }
}

/// Returns true if a response exceeded a message size limit. tonic reports its limit as
/// `OUT_OF_RANGE`, and etcd reports its limit as `RESOURCE_EXHAUSTED`.
fn is_too_large(status: &Status) -> bool {
    matches!(status.code(), Code::OutOfRange | Code::ResourceExhausted)
}
