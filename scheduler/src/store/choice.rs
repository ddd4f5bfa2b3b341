//! Chooses the job store from the flags. No other module knows which stores exist.

use anyhow::Result;
use clap::Args;

use super::{
    environment::{Environment, Requirements},
    etcd::{self, EtcdFlags},
    interface::Store,
    postgres::{self, PostgresFlags},
};

/// The flags of all job stores.
#[derive(Args, Clone, Debug)]
pub(crate) struct StoreFlags {
    #[command(flatten)]
    postgres: PostgresFlags,
    #[command(flatten)]
    etcd: EtcdFlags,
}

impl StoreFlags {
    /// Validates the flags of the selected store.
    pub(crate) fn check(&self, is_in_kubernetes: bool) -> Result<()> {
        if self.postgres.is_selected() {
            self.postgres.check(is_in_kubernetes)
        } else {
            self.etcd.check()
        }
    }

    /// Returns what the selected store needs from the process.
    pub(crate) fn requirements(&self) -> Requirements {
        if self.postgres.is_selected() {
            postgres::requirements()
        } else {
            etcd::requirements(&self.etcd)
        }
    }

    /// Opens the selected store, and starts the tasks that maintain it.
    ///
    /// # Errors
    /// Returns an error if the store's settings are invalid, or if its files cannot be opened.
    pub(crate) async fn open(&self, environment: &Environment<'_>) -> Result<Store> {
        match postgres::open(&self.postgres, environment) {
            Some(store) => Ok(store),
            None => etcd::open(&self.etcd, environment).await,
        }
    }
}
