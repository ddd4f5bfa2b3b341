//! The flags that select PostgreSQL as the job store.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use kube::{Api, Client};

use super::{connection::Connector, database::Settings, storage::WatermarkStorage};

/// The settings of the PostgreSQL job store.
#[derive(Args, Clone, Debug)]
pub(crate) struct PostgresFlags {
    /// Store jobs in PostgreSQL instead of etcd; the file contains the connection URL and is read
    /// again when it changes. All --etcd flags are then ignored
    #[arg(long = "postgres-url-file", value_name = "FILE")]
    url_file: Option<PathBuf>,
    /// Path to the CA certificates (PEM) that verify the PostgreSQL server [default: the URL's
    /// sslrootcert, or the system's certificates]
    #[arg(long = "postgres-ca-file", value_name = "FILE", requires = "url_file")]
    ca_file: Option<PathBuf>,
    /// Record the newest write in this file, so that an empty or outdated database is also refused
    /// after a restart
    #[arg(
        long = "postgres-watermark-file",
        value_name = "FILE",
        requires = "url_file"
    )]
    watermark_file: Option<PathBuf>,
    /// Record the newest write in this existing `ConfigMap` instead of a file (kubernetes mode only)
    #[arg(
        long = "postgres-watermark-config-map",
        value_name = "NAME",
        requires = "url_file",
        conflicts_with = "watermark_file"
    )]
    watermark_config_map: Option<String>,
    /// Use a database that lacks acknowledged jobs; the error that refuses the database names the
    /// number, which does not cover later losses
    #[arg(long = "postgres-accept-data-loss", value_name = "NUMBER", requires = "url_file",
          value_parser = value_parser!(i64).range(0..1 << 40))]
    accepted_loss: Option<i64>,
}

impl PostgresFlags {
    /// Returns true if the jobs are stored in PostgreSQL.
    pub(crate) fn is_selected(&self) -> bool {
        self.url_file.is_some()
    }

    pub(crate) fn check(&self, is_in_kubernetes: bool) -> Result<()> {
        ensure!(
            self.watermark_config_map.is_none() || is_in_kubernetes,
            "--postgres-watermark-config-map is only valid with --mode=kubernetes"
        );
        Ok(())
    }

    /// Returns the settings of the store, or `None` if the jobs are stored elsewhere.
    pub(super) fn settings(&self, client: Option<&Client>, namespace: &str) -> Option<Settings> {
        let storage = match (&self.watermark_file, &self.watermark_config_map, client) {
            (Some(file), ..) => WatermarkStorage::File(file.clone()),
            (_, Some(name), Some(client)) => WatermarkStorage::ConfigMap(
                Box::new(Api::namespaced(client.clone(), namespace)),
                name.clone(),
            ),
            _ => WatermarkStorage::Memory,
        };
        Some(Settings {
            connector: Connector {
                url_file: self.url_file.clone()?,
                ca_file: self.ca_file.clone(),
            },
            storage,
            accepted_loss: self.accepted_loss.unwrap_or(0),
        })
    }
}
