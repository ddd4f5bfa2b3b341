//! Limits the memory of rendered pages that clients have not read yet.

use async_stream::stream;
use axum::body::Body;
use trilby_net::{Quota, Share};

use crate::error::Unavailable;
use crate::tenant::Tenant;

/// Per-tenant limit on the total size of unread pages, in bytes.
const MAX_BYTES: usize = 16 << 20;

/// The total size of each tenant's unread pages.
#[derive(Clone)]
pub(crate) struct UnreadPages(Quota<Tenant>);

impl Default for UnreadPages {
    fn default() -> Self {
        Self(Quota::new(MAX_BYTES))
    }
}

impl UnreadPages {
    /// Counts `page` against the tenant's limit until the returned `Share` is dropped.
    pub(crate) fn charge(&self, tenant: Tenant, page: &str) -> Result<Share<Tenant>, Unavailable> {
        let share = self.0.try_take_many(tenant, page.len().min(MAX_BYTES));
        share.ok_or(Unavailable::Overloaded)
    }

    /// Returns a response body that counts against the tenant's limit until the client has read it.
    pub(crate) fn body(&self, tenant: Tenant, page: String) -> Result<Body, Unavailable> {
        let share = self.charge(tenant, &page)?;
        // The server polls a body again only after it has flushed the previous chunk.
        Ok(Body::from_stream(stream! {
            yield Ok::<_, !>(page);
            drop(share);
        }))
    }
}
