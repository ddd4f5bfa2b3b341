//! Moves the jobs of a scheduler that was alone from its file to etcd.

use std::{
    convert::Infallible,
    fs,
    future::pending,
    io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use identity::Listener;
use process::chain;
use proto::etcd::{KeyValue, TxnRequest, compare::TargetUnion};
use scheduler_core::name::JOBS;
use scheduler_store::{Store, serve};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::{
    etcd::{
        Client, Credentials,
        data_dir::STORE,
        request::{delete, expect, put},
    },
    jobs::counter_key,
};

/// Jobs that are moved at once. If the process dies, so many may come twice.
const AT_ONCE: usize = 64;
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// Empties and removes the stores below this `--etcd-data-dir`, if there are any.
pub(crate) async fn migrate(root: PathBuf, etcd: Client) -> Infallible {
    while let Err(error) = move_stores(&root, &etcd).await {
        let (error, path) = (chain(&*error), root.display().to_string());
        tracing::error!(
            error,
            path,
            "cannot move jobs to etcd, so they are not delivered; retrying"
        );
        sleep(RETRY_INTERVAL).await;
    }
    pending().await
}

/// Each ID that a scheduler had there has a directory.
async fn move_stores(root: &Path, etcd: &Client) -> Result<()> {
    let replicas = match fs::read_dir(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    for replica in replicas {
        let directory = replica?.path().join(STORE);
        if directory.exists() {
            move_store(&directory, etcd).await?;
            fs::remove_dir_all(&directory)?;
            tracing::info!(from = %directory.display(), "all jobs have moved to etcd");
        }
    }
    Ok(())
}

async fn move_store(directory: &Path, etcd: &Client) -> Result<()> {
    let store = Store::open(directory, u64::MAX)?;
    let listener = Listener::bind(&[(Ipv4Addr::LOCALHOST, 0).into()], None).await?;
    let source = Client::new(
        &[listener.address()?.to_string()],
        Credentials::default(),
        None,
    )?;
    let done = CancellationToken::new();
    let moved = async {
        let _done = done.drop_guard_ref();
        Ok(move_jobs(&source, etcd).await)
    };
    let ((), moved) = tokio::try_join!(serve(store, listener, done.clone()), moved)?;
    Ok(moved?)
}

/// Always the first page, since the store keeps no old revision for as long as etcd may take.
async fn move_jobs(source: &Client, etcd: &Client) -> Result<(), Status> {
    loop {
        let page = source.list(JOBS.to_owned()).boxed().try_next().await?;
        let jobs = page.unwrap_or_default().keys;
        if jobs.is_empty() {
            return Ok(());
        }
        let jobs = stream::iter(jobs).map(Ok);
        jobs.try_for_each_concurrent(AT_ONCE, |job| move_job(job, source, etcd))
            .await?;
    }
}

/// With how far it has come, unless its app has scheduled it anew.
async fn move_job(job: KeyValue, source: &Client, etcd: &Client) -> Result<(), Status> {
    let (counter, key) = (source.get(counter_key(&job)).await?, job.key.clone());
    let both = [job].into_iter().chain(counter);
    let transaction = TxnRequest {
        compare: vec![expect(key.clone(), TargetUnion::CreateRevision(0))],
        success: both.map(|it| put(it.key, it.value, 0)).collect(),
        failure: Vec::new(),
    };
    etcd.transact(transaction).await?;
    source.apply(vec![delete(key)]).await
}
