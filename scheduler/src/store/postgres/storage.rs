//! Keeps the [`Watermark`] outside the database, so that it survives a restart of all replicas.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{fs, io::AsyncWriteExt, time::timeout};
use trilby_k8s::is_conflict;
use trilby_scheduler_core::election::Watermark;

/// The key in the `ConfigMap`.
const KEY: &str = "watermark.json";

/// The place that keeps the watermark.
#[derive(Debug)]
pub(super) enum WatermarkStorage {
    /// Only the running replicas know the watermark.
    Memory,
    /// A file of this replica. It may be missing or empty.
    File(PathBuf),
    /// An existing `ConfigMap` that all replicas share.
    ConfigMap(Box<Api<ConfigMap>>, String),
}

/// The contents of a [`WatermarkStorage`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) watermark: Watermark,
    /// The address of the replica that has last tried to take the lease.
    pub(super) leader: Option<String>,
    /// The `resourceVersion` of the `ConfigMap`.
    #[serde(skip)]
    version: Option<String>,
}

impl WatermarkStorage {
    pub(super) async fn load(&self, limit: Duration) -> Result<Stored> {
        let loaded = timeout(limit, self.read()).await.map_err(Into::into);
        loaded
            .flatten()
            .with_context(|| format!("failed to read {}", self.name()))
    }

    /// Replaces the contents that `stored` was loaded from. Returns false if another replica has
    /// replaced them first.
    pub(super) async fn save(&self, stored: &Stored, limit: Duration) -> Result<bool> {
        let saved = timeout(limit, self.write(stored)).await.map_err(Into::into);
        saved
            .flatten()
            .with_context(|| format!("failed to write {}", self.name()))
    }

    async fn read(&self) -> Result<Stored> {
        match self {
            Self::Memory => Ok(Stored::default()),
            Self::File(file) => match fs::read_to_string(file).await {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(Stored::default()),
                text => parse(&text?),
            },
            Self::ConfigMap(api, name) => {
                let ConfigMap { metadata, data, .. } = api.get(name).await?;
                let text = data.unwrap_or_default().remove(KEY).unwrap_or_default();
                Ok(Stored {
                    version: metadata.resource_version,
                    ..parse(&text)?
                })
            }
        }
    }

    async fn write(&self, stored: &Stored) -> Result<bool> {
        let text = serde_json::to_string(stored)?;
        match self {
            Self::Memory => {}
            Self::File(file) => replace(file, &text).await?,
            Self::ConfigMap(api, name) => {
                let changes = Patch::Merge(json!({
                    "metadata": {"resourceVersion": stored.version},
                    "data": {KEY: text},
                }));
                match api.patch(name, &PatchParams::default(), &changes).await {
                    Err(error) if is_conflict(&error) => return Ok(false),
                    result => drop(result?),
                }
            }
        }
        Ok(true)
    }

    fn name(&self) -> String {
        match self {
            Self::Memory => "the watermark".to_owned(),
            Self::File(file) => file.display().to_string(),
            Self::ConfigMap(_, name) => format!("ConfigMap {name}"),
        }
    }
}

fn parse(text: &str) -> Result<Stored> {
    if text.trim().is_empty() {
        return Ok(Stored::default());
    }
    serde_json::from_str(text).context("the contents are invalid; empty them to skip the check")
}

/// Replaces a file atomically.
async fn replace(file: &Path, text: &str) -> std::io::Result<()> {
    let temporary = file.with_added_extension("new");
    let mut new = fs::File::create(&temporary).await?;
    new.write_all(text.as_bytes()).await?;
    new.sync_all().await?;
    fs::rename(temporary, file).await
}
