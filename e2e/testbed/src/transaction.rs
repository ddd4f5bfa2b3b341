//! A PostgreSQL transaction that stays open.

use std::{process::Stdio, time::Duration};

use anyhow::{Context, Result};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
    time::timeout,
};

const TIMEOUT: Duration = Duration::from_secs(10);

/// An open transaction of the superuser. Dropping this value closes its connection.
#[derive(Debug)]
pub struct Transaction {
    psql: Child,
}

impl Transaction {
    pub(crate) async fn begin(mut psql: Command, isolation: &str, query: &str) -> Result<Self> {
        psql.arg("--set=ON_ERROR_STOP=1").kill_on_drop(true);
        let psql = psql.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut transaction = Self { psql };
        let statements = format!("BEGIN ISOLATION LEVEL {isolation}; {query}");
        transaction.await_row(&statements).await?;
        Ok(transaction)
    }

    /// Rolls the transaction back. Fails if the server has closed the connection in the meantime.
    pub async fn roll_back(mut self) -> Result<()> {
        self.await_row("ROLLBACK; SELECT 1").await
    }

    /// Runs statements that return exactly one row.
    async fn await_row(&mut self, statements: &str) -> Result<()> {
        let exchange = async {
            let input = self.psql.stdin.as_mut().context("psql has no input")?;
            input
                .write_all(format!("{statements};\n").as_bytes())
                .await?;
            let output = self.psql.stdout.as_mut().context("psql has no output")?;
            let row = BufReader::new(output).lines().next_line().await?;
            row.map(drop).context("psql has exited")
        };
        let result = timeout(TIMEOUT, exchange).await;
        let result = result.context("no row was returned").flatten();
        result.with_context(|| format!("failed to run `{statements}`"))
    }
}
