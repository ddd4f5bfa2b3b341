//! Writes the leader's tables to the replicated log.

use std::{collections::HashMap, fmt::Display, time::Duration};

use tokio::time::sleep;

use super::{state_machine::StateMachine, types::Changes};
use crate::{namespaces::Namespaces, shared::SettledTable};

/// The delay before retrying a failed write.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Replicates each table once all sidecars of its namespace have acknowledged it. Notifies the
/// namespace when the table is replicated.
///
/// `write` must resolve when the entry is applied to `state_machine`. Writes have no timeout,
/// because an abandoned entry could still be committed. The next entries would then be based on the
/// wrong state. If the leader cannot reach a majority, it loses its lease and this future is
/// dropped.
pub(super) async fn replicate_tables<W: Future<Output = Result<(), E>>, E: Display>(
    namespaces: &Namespaces,
    state_machine: &StateMachine,
    write: impl Fn(Changes) -> W,
) -> ! {
    loop {
        let mut tables = namespaces.unreplicated_tables().await;
        while let Err(error) = write_tables(&mut tables, state_machine, &write).await {
            tracing::debug!(%error, "failed to replicate actor tables; retrying");
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Writes the tables to the log. Each table is confirmed and removed from `tables` as soon as its
/// entries are written.
async fn write_tables<W: Future<Output = Result<(), E>>, E>(
    tables: &mut HashMap<String, SettledTable>,
    state_machine: &StateMachine,
    write: impl Fn(Changes) -> W,
) -> Result<(), E> {
    let update = state_machine.read(|roster| {
        let tables = tables.iter();
        roster.update(tables.map(|(namespace, table)| (namespace.as_str(), &*table.rings)))
    });
    let needed = update.entries_needed();
    let mut confirm = |written: usize| {
        let is_written = |name: &String| needed.get(name).is_none_or(|count| *count <= written);
        let complete = tables.extract_if(|namespace, _| is_written(namespace));
        complete.for_each(|(_, table)| table.confirm());
    };
    for namespace in update.oversized {
        tracing::warn!(
            namespace,
            "the actor table is too large to replicate; its actors can run twice if the leader hangs"
        );
    }
    confirm(0);
    for (changes, written) in update.entries.into_iter().zip(1..) {
        write(Changes(changes)).await?;
        confirm(written);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, future::ready, sync::Arc};

    use tokio::time::timeout;
    use tokio_util::sync::CancellationToken;
    use trilby_placement_core::Host;

    use super::*;
    use crate::{leader_lease::LeaderLease, send_queue::SendQueue, shared::test_config};

    #[tokio::test(start_paused = true)]
    async fn retries_failed_write() {
        let mut config = test_config(LeaderLease::unlimited());
        config.settings.replicated = true;
        let (namespaces, supervisor) = Namespaces::new(config);
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(supervisor.run(CancellationToken::new()));
        let host = Host {
            name: "10.0.0.1:50002".into(),
            entities: vec!["counter".into()],
            ..Host::default()
        };
        let queue = Arc::new(SendQueue::new(false));
        let mut member = namespaces.join(host.clone(), queue).unwrap();
        for _step in ["lock", "update"] {
            member.send(host.clone()).await.unwrap();
        }
        let writes = RefCell::new(Vec::new());
        let write = |changes: Changes| {
            let mut writes = writes.borrow_mut();
            writes.push(changes.0);
            ready(if writes.len() == 1 {
                Err("refused")
            } else {
                Ok(())
            })
        };
        let state_machine = StateMachine::default();
        let replicating = replicate_tables(&namespaces, &state_machine, write);
        let _ = timeout(RETRY_INTERVAL * 10, replicating).await;
        let writes = writes.into_inner();
        assert_eq!(writes.len(), 2, "{writes:?}");
        assert_eq!(writes[0], writes[1]);
    }
}
