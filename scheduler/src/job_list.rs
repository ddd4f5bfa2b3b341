//! Serves the list of this replica's jobs on the loopback interface ([`trilby_model::job_list`]).

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use axum::{
    Json, Router,
    extract::State,
    http::{StatusCode, Uri},
    routing::get,
};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until, timeout},
};
use trilby_model::job_list::{JobList, JobSearch, PATH};
use trilby_net::Listener;
use trilby_runtime::Process;

use crate::inventory::Inventory;

/// A list occupies the dispatcher or the database, which also deliver the jobs. The next list waits
/// for this multiple of the time that the previous list took.
const PAUSE_FACTOR: u32 = 20;
/// Maximum pause between two lists. After a longer pause, the next request would time out.
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// Maximum time that a request waits for its turn and for the list.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of idle connections.
const MAX_WAITING: usize = 16;

#[derive(Clone)]
struct Lists {
    inventory: Inventory,
    /// The earliest time of the next list.
    next: Arc<Mutex<Instant>>,
}

/// Starts the server on `port` of the loopback interface.
pub(crate) fn start(process: &Process, port: u16, inventory: Inventory) -> Result<()> {
    let listener = Listener::bind(&[(Ipv4Addr::LOCALHOST, port).into()], MAX_WAITING);
    let listener =
        listener.with_context(|| format!("failed to listen on --job-list-port {port}"))?;
    let next = Arc::new(Mutex::new(Instant::now()));
    let router = Router::new().route(PATH, get(respond));
    let router = router.with_state(Lists { inventory, next });
    let served = trilby_net::http::serve(listener, router, 0, process.stopping().cancelled_owned());
    process.spawn_until_stopping("job-list", served);
    Ok(())
}

async fn respond(State(lists): State<Lists>, uri: Uri) -> Result<Json<JobList>, StatusCode> {
    let list = async {
        let mut next = lists.next.lock().await;
        sleep_until(*next).await;
        let started = Instant::now();
        // The pause must also apply if the client disconnects before the list is complete.
        *next = started + MAX_PAUSE;
        let list = lists
            .inventory
            .list(JobSearch::parse(uri.query().unwrap_or_default()))
            .await;
        *next = Instant::now() + (started.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE);
        list
    };
    let list = timeout(TIMEOUT, list).await.unwrap_or_else(|_| {
        tracing::debug!("timed out listing jobs");
        None
    });
    list.map(Json).ok_or(StatusCode::SERVICE_UNAVAILABLE)
}
