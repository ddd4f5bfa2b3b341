//! Measures job writes per second with 1, 16 and 128 concurrent clients. The target is either etcd
//! or a scheduler that serves the etcd API.
//!
//!     cargo run -p trilby-scheduler-file-store --example writes -- http://127.0.0.1:2379

use std::{env, error::Error, time::Duration};

use futures::future::try_join_all;
use tokio::time::Instant;
use tonic::{Status, transport::Channel};
use trilby_proto::etcd::{PutRequest, kv_client::KvClient};

const DURATION: Duration = Duration::from_secs(5);
/// Size of a job with a small payload, in bytes.
const VALUE_BYTES: usize = 300;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = env::args()
        .nth(1)
        .ok_or("missing argument: the URL of the etcd endpoint")?;
    let client = KvClient::connect(url).await?;
    for callers in [1, 16, 128] {
        let start = Instant::now();
        let all = 0..callers;
        let stored = try_join_all(all.map(|caller| store(client.clone(), caller))).await?;
        let rate = f64::from(stored.iter().sum::<u32>()) / start.elapsed().as_secs_f64();
        println!("{callers:>4} clients: {rate:.0} writes per second");
    }
    Ok(())
}

/// Stores jobs sequentially for [`DURATION`], and returns the number of jobs stored.
async fn store(mut client: KvClient<Channel>, caller: u32) -> Result<u32, Status> {
    let start = Instant::now();
    let mut stored = 0;
    while start.elapsed() < DURATION {
        let put = PutRequest {
            key: format!("bench/{caller}-{stored}").into(),
            value: vec![0; VALUE_BYTES].into(),
            lease: 0,
        };
        client.put(put).await?;
        stored += 1;
    }
    Ok(stored)
}
