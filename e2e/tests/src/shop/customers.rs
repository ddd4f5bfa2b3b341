//! Controls the program in `e2e/shop/customers`, which uses the shop and counts its requests.

use std::{fmt, time::Duration};

use anyhow::{Context, Result};
use serde::{Deserialize, de::DeserializeOwned};
use trilby_test_process::until;

use crate::{Kube, pod};

/// How long an accepted order or coupon may take to get its receipt after the load has stopped.
const RECEIPT_TIMEOUT: Duration = Duration::from_mins(4);

/// What the customers have counted since their pod started.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Counts {
    /// Requests for a product, including unknown and broken products.
    pub views: f64,
    /// Requests for the product that makes the catalog respond with status 500.
    pub broken_views: f64,
    /// Orders that the shop has accepted, including those that are sold out or declined later.
    pub orders: f64,
    /// Accepted orders for more items than the stock can hold.
    #[serde(rename = "sold out")]
    pub sold_out: f64,
    /// Accepted orders with an expired card.
    pub declined: f64,
    /// Coupons that the shop has accepted. Each one is a job in the scheduler.
    pub coupons: f64,
    /// The requests that had an unexpected response, or none.
    pub failures: Vec<Failure>,
    /// Time of the counts, in seconds since the program started.
    pub seconds: f64,
    /// Number of requests that wait for a response.
    pending: u32,
}

/// A view, an order or a coupon that the shop has not accepted.
#[derive(Debug, Deserialize)]
pub struct Failure {
    /// Start of the request, in milliseconds since the Unix epoch.
    pub started: i64,
    /// The request, and its response or error.
    pub description: String,
}

/// A client for the customers. Each method fails if their program is unreachable.
#[derive(Debug)]
pub struct Customers<'a>(Location<'a>);

#[derive(Debug)]
enum Location<'a> {
    Pod(&'a Kube, String),
    Process(fn(&str, Option<&str>) -> Result<String>),
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            views,
            orders,
            coupons,
            ..
        } = self;
        let failed = self.failures.len();
        write!(
            f,
            "{views} views, {orders} orders, {coupons} jobs and {failed} failed requests"
        )
    }
}

// === impl Customers ===

#[expect(clippy::missing_errors_doc, reason = "the type documents the errors")]
impl<'a> Customers<'a> {
    /// Finds the pod in the namespace of `kube`.
    pub fn find(kube: &'a Kube) -> Result<Self> {
        Ok(Self(Location::Pod(kube, pod(kube, "customers")?)))
    }

    /// Uses customers outside Kubernetes. `client` takes a path and a body, like [`Kube::call`].
    pub fn with_client(client: fn(&str, Option<&str>) -> Result<String>) -> Self {
        Self(Location::Process(client))
    }

    /// Starts eight product views and one order per second.
    pub fn start(&self) -> Result<()> {
        self.call("start", Some(""))
    }

    /// Also starts one coupon per second.
    pub fn start_coupons(&self) -> Result<()> {
        self.call("start-coupons", Some(""))
    }

    /// Returns the current counts.
    pub fn counts(&self) -> Result<Counts> {
        self.call("counts", None)
    }

    /// Returns the longest time in which no view, no order or no coupon has succeeded, since the
    /// previous call. Each kind of request starts at least once per second.
    pub fn take_longest_pause(&self) -> Result<Duration> {
        self.call("longest-pause", Some(""))
            .map(Duration::from_millis)
    }

    /// Orders all items of a product. [`Customers::finish`] then fails unless the reminder of the
    /// product's actor has refilled the stock since the previous order.
    pub fn order_whole_stock(&self) -> Result<()> {
        self.call("order-whole-stock", Some(""))
    }

    /// Returns the IDs of the accepted orders and coupons that do not have the right receipt yet.
    pub fn missing(&self) -> Result<Vec<String>> {
        self.call("missing", None)
    }

    /// Stops the load. Fails unless each accepted order and coupon then gets the right receipt.
    pub fn finish(&self) -> Result<()> {
        self.call::<()>("stop", Some(""))?;
        let mut missing = Vec::new();
        let finished = until("all receipts exist", RECEIPT_TIMEOUT, || {
            let is_idle = self.counts()?.pending == 0;
            missing = self.missing()?;
            Ok((is_idle && missing.is_empty()).then_some(()))
        });
        finished.with_context(|| {
            let examples = missing[..missing.len().min(10)].join(", ");
            format!("{} receipts are missing ({examples})", missing.len())
        })
    }

    fn call<T: DeserializeOwned>(&self, path: &str, body: Option<&str>) -> Result<T> {
        let response = match &self.0 {
            Location::Pod(kube, pod) => kube.call(pod, path, body)?,
            Location::Process(client) => client(path, body)?,
        };
        Ok(serde_json::from_str(&response)?)
    }
}
