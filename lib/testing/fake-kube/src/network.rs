//! A simulated network that can delay, stall, refuse or close connections.

use std::{future::pending, io, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, split},
    sync::watch,
    time::sleep,
};

/// Current behavior of a [`Network`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// Delivers data normally.
    #[default]
    Normal,
    /// Stalls data and new connections until the condition changes. Neither side gets an error.
    Silent,
    /// Refuses new connections. Existing connections keep working.
    Refusing,
    /// Delivers data after this delay.
    Delayed(Duration),
}

/// A simulated network. Its condition can be changed at any time and applies to all its
/// connections.
#[derive(Clone, Debug, Default)]
pub struct Network(watch::Sender<State>);

#[derive(Clone, Copy, Debug, Default)]
struct State {
    condition: Condition,
    cuts: u64,
    strandings: u64,
}

// === impl Network ===

impl Network {
    /// Changes the condition.
    pub fn set(&self, condition: Condition) {
        self.0.send_modify(|state| state.condition = condition);
    }

    /// Closes all existing connections. New connections follow the current condition.
    pub fn cut(&self) {
        self.0.send_modify(|state| state.cuts += 1);
    }

    /// Keeps existing connections open but stops delivering their data, as if the remote host had
    /// disappeared. New connections follow the current condition.
    pub fn strand(&self) {
        self.0.send_modify(|state| state.strandings += 1);
    }

    /// Waits until the network allows a new connection. Fails if the network refuses connections.
    pub(crate) async fn reach(&self) -> io::Result<()> {
        match self.pass().await {
            Condition::Refusing => Err(io::ErrorKind::ConnectionRefused.into()),
            _ => Ok(()),
        }
    }

    /// Copies data in both directions until both sides close or the connection is cut.
    pub(crate) async fn carry(
        self,
        near: impl AsyncRead + AsyncWrite,
        far: impl AsyncRead + AsyncWrite,
    ) {
        let mut state = self.0.subscribe();
        let mut stranded = self.0.subscribe();
        let State {
            cuts, strandings, ..
        } = *state.borrow();
        let (near_read, near_write) = split(near);
        let (far_read, far_write) = split(far);
        let both = async {
            tokio::join!(
                self.copy(near_read, far_write),
                self.copy(far_read, near_write)
            )
        };
        let carried = async {
            tokio::select! {
                _ = both => {}
                () = until(&mut stranded, |state| state.strandings != strandings) => pending().await,
            }
        };
        tokio::select! {
            () = carried => {}
            () = until(&mut state, |state| state.cuts != cuts) => {}
        }
    }

    async fn copy(
        &self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let mut buffer = vec![0; 16 * 1024];
        loop {
            let read = from.read(&mut buffer).await?;
            self.pass().await;
            if read == 0 {
                return to.shutdown().await;
            }
            to.write_all(&buffer[..read]).await?;
        }
    }

    /// Waits until data may be delivered: first until the network is no longer silent, then for any
    /// configured delay. Returns the condition under which the data is delivered.
    async fn pass(&self) -> Condition {
        let mut state = self.0.subscribe();
        let passable = state.wait_for(|state| state.condition != Condition::Silent);
        let condition = passable
            .await
            .expect("the sender is part of self")
            .condition;
        if let Condition::Delayed(delay) = condition {
            sleep(delay).await;
        }
        condition
    }
}

async fn until(state: &mut watch::Receiver<State>, holds: impl FnMut(&State) -> bool) {
    // This only fails if the network was dropped, after which the state cannot change.
    let _ = state.wait_for(holds).await;
}
