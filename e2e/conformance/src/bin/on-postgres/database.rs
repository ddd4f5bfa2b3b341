//! The database that takes the place of one etcd cluster.

use std::hash::{DefaultHasher, Hash, Hasher};

use anyhow::{Context, Result};
use tokio::task::JoinSet;
use tokio_postgres::{Client, NoTls, error::SqlState};

#[derive(Debug)]
pub(crate) struct Database {
    /// The URL of the database from which this database is created and dropped.
    admin_url: String,
    /// The URL of the server, without a database.
    server_url: String,
    name: String,
}

impl Database {
    /// Returns the database of `cluster`, on the same server as `admin_url`.
    pub(crate) fn new(admin_url: &str, cluster: impl Hash) -> Result<Self> {
        let (server_url, _) = admin_url.rsplit_once('/').context("invalid URL")?;
        let mut hasher = DefaultHasher::new();
        cluster.hash(&mut hasher);
        Ok(Self {
            admin_url: admin_url.to_owned(),
            server_url: server_url.to_owned(),
            name: format!("case_{:x}", hasher.finish()),
        })
    }

    pub(crate) fn url(&self) -> String {
        format!("{}/{}", self.server_url, self.name)
    }

    /// Creates the database, unless another replica has created it before or at the same time.
    pub(crate) async fn create(&self) -> Result<()> {
        let admin = connect(&self.admin_url).await?;
        let statement = format!("CREATE DATABASE {}", self.name);
        match admin.batch_execute(&statement).await {
            Err(error) if error.code() == Some(&SqlState::DUPLICATE_DATABASE) => Ok(()),
            Err(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION) => Ok(()),
            created => created.context("failed to create the database"),
        }
    }

    pub(crate) async fn remove(&self) -> Result<()> {
        let admin = connect(&self.admin_url).await?;
        let statement = format!("DROP DATABASE IF EXISTS {}", self.name);
        Ok(admin.batch_execute(&statement).await?)
    }

    pub(crate) async fn connect(&self) -> Result<Client> {
        connect(&self.url()).await
    }
}

async fn connect(url: &str) -> Result<Client> {
    let connected = tokio_postgres::connect(url, NoTls).await;
    let (client, connection) = connected.context("failed to connect to PostgreSQL")?;
    // The task ends when the client is dropped.
    let mut tasks = JoinSet::new();
    tasks.spawn(connection);
    tasks.detach_all();
    Ok(client)
}
