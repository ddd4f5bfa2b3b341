//! Controls the program in `e2e/shop/customers`, which uses the shop and counts its requests.

use serde::Deserialize;
use trilby_e2e::{Apps, pod};

use crate::cluster::ecosystem::wait_until;

/// What the customers have counted since their pod started.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Counts {
    /// Requests for a product, including unknown and broken products.
    pub(super) views: f64,
    /// Requests for the product that makes the catalog respond with status 500.
    pub(super) broken_views: f64,
    /// Orders that the shop has accepted, including those that are sold out or declined later.
    pub(super) orders: f64,
    #[serde(rename = "sold out")]
    pub(super) sold_out: f64,
    pub(super) declined: f64,
    /// Descriptions of the requests that had an unexpected response, or none.
    pub(super) errors: Vec<String>,
    /// Time of the counts, in seconds since the program started.
    pub(super) seconds: f64,
    /// Number of views and orders that wait for a response.
    pending: u32,
}

pub(super) struct Customers<'a> {
    apps: &'a Apps<'a>,
    pod: String,
}

impl<'a> Customers<'a> {
    pub(super) fn find(apps: &'a Apps<'a>) -> Self {
        let pod = pod(apps.kube, "customers").unwrap();
        Self { apps, pod }
    }

    pub(super) fn start(&self) {
        self.call("start", Some(""));
    }

    pub(super) fn counts(&self) -> Counts {
        serde_json::from_str(&self.call("counts", None)).unwrap()
    }

    /// Stops the load, and waits until every accepted order has the right receipt.
    pub(super) fn finish(&self) -> Counts {
        self.call("stop", Some(""));
        wait_until(self.apps, "every order has its receipt", || {
            self.counts().pending == 0 && self.call("missing", None) == "[]"
        });
        self.counts()
    }

    fn call(&self, path: &str, body: Option<&str>) -> String {
        self.apps.kube.call(&self.pod, path, body).unwrap()
    }
}
