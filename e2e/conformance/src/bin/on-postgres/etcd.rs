//! A read-only view of the database through etcd's API.
//!
//! Every case waits for the leadership key of its scheduler, and many cases list the stored jobs.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::Result;
use tokio_postgres::Client;
use tonic::{Request, Response, Status, transport::server::TcpIncoming};
use trilby_net::http2::Windows;
use trilby_proto::etcd::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, KeyValue,
    PutRequest, PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
    kv_server::{Kv, KvServer},
};
use trilby_test_process::Wait;

use crate::{POLL_INTERVAL, database::Database};

const BIND_TIMEOUT: Duration = Duration::from_mins(1);

/// Returns the keys in `[$2, $3)` with their values. The leadership key of the replica `$1` exists
/// while any replica holds the lease.
const RANGE: &str = "
    SELECT key, value FROM (
        SELECT 'dapr/jobs/'::bytea || name AS key, record AS value FROM trilby.jobs
        UNION ALL
        SELECT 'dapr/leadership/'::bytea || $1, '' FROM trilby.lease WHERE address IS NOT NULL
    ) entries
    WHERE key = $2 OR (key > $2 AND key < $3) ORDER BY key";

type Reply<T> = Result<Response<T>, Status>;

struct View {
    client: Client,
    replica: String,
}

/// Serves the view of the replica with this ID on a loopback port.
pub(crate) async fn serve(port: u16, replica: String, database: &Database) -> Result<()> {
    let client = database.connect().await?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    // After a restart, the previous helper may still have the port.
    let wait = Wait::new("etcd's port is free", BIND_TIMEOUT).every(POLL_INTERVAL);
    let incoming = wait.retry(async || TcpIncoming::bind(address)).await?;
    let incoming = incoming.with_nodelay(Some(true));
    let server = Windows::CLIENT
        .grpc_server()
        .add_service(KvServer::new(View { client, replica }));
    Ok(server.serve_with_incoming(incoming).await?)
}

#[tonic::async_trait]
impl Kv for View {
    async fn range(&self, request: Request<RangeRequest>) -> Reply<RangeResponse> {
        let RangeRequest { key, range_end, .. } = request.into_inner();
        let replica = self.replica.as_bytes();
        let rows = self
            .client
            .query(RANGE, &[&replica, &&key[..], &&range_end[..]])
            .await;
        let rows = rows.map_err(|error| Status::unavailable(error.to_string()))?;
        let entries = rows.iter().map(|row| KeyValue {
            key: row.get::<_, Vec<u8>>("key").into(),
            value: row.get::<_, Vec<u8>>("value").into(),
            ..KeyValue::default()
        });
        Ok(Response::new(RangeResponse {
            count: rows.len().try_into().unwrap_or(i64::MAX),
            kvs: entries.collect(),
            ..RangeResponse::default()
        }))
    }

    async fn put(&self, _: Request<PutRequest>) -> Reply<PutResponse> {
        Err(read_only())
    }

    async fn delete_range(&self, _: Request<DeleteRangeRequest>) -> Reply<DeleteRangeResponse> {
        Err(read_only())
    }

    async fn txn(&self, _: Request<TxnRequest>) -> Reply<TxnResponse> {
        Err(read_only())
    }

    async fn compact(&self, _: Request<CompactionRequest>) -> Reply<CompactionResponse> {
        Err(read_only())
    }
}

fn read_only() -> Status {
    Status::unimplemented("the jobs are in PostgreSQL, and this view of them is read-only")
}
