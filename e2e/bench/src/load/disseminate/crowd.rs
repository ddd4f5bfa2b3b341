//! A group of simulated sidecars in one namespace.

use std::{
    cell::{Cell, RefCell},
    io,
    rc::Rc,
    time::Duration,
};

use anyhow::{Context, Result};
use prost::Message;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    sync::Notify,
    task::spawn_local,
    time::{sleep, timeout},
};
use trilby_proto::placement::v1::{Host, HostOperation};

use super::{
    APP,
    http2::{self, Connection, Event, Step},
};
use crate::{dialer::Dialer, service::NAMESPACE};

/// Maximum time to wait until all sidecars have received placement's unlock order.
const UNLOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before a sidecar reopens a closed stream.
const RECONNECT_DELAY: Duration = Duration::from_millis(5);
const BUFFER_BYTES: usize = 16 << 10;

/// How the simulated sidecars connect to placement.
pub(super) enum Transport {
    Plain(u16),
    /// The sidecars use mTLS and authenticate as the app [`APP`].
    Tls(Dialer),
}

trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// The simulated sidecars and their combined statistics.
pub(super) struct Crowd {
    transport: Transport,
    members: RefCell<Vec<Rc<Notify>>>,
    /// The table version in placement's newest UNLOCK message, and the number of sidecars that
    /// received that message.
    latest: Cell<(u64, usize)>,
    bytes: Cell<u64>,
    lost: Cell<u32>,
    changed: Notify,
}

// === impl Crowd ===

impl Crowd {
    pub(super) fn new(transport: Transport) -> Rc<Self> {
        Rc::new(Self {
            transport,
            members: RefCell::default(),
            latest: Cell::default(),
            bytes: Cell::default(),
            lost: Cell::default(),
            changed: Notify::new(),
        })
    }

    /// Starts one more simulated sidecar.
    pub(super) fn join(self: &Rc<Self>) {
        let leave = Rc::new(Notify::new());
        let index = self.members.borrow().len();
        self.members.borrow_mut().push(Rc::clone(&leave));
        let crowd = Rc::clone(self);
        spawn_local(async move {
            tokio::select! {
                () = crowd.run_sidecar(index) => {}
                () = leave.notified() => {}
            }
        });
    }

    /// Runs one sidecar and reconnects whenever the server closes the stream, as daprd does.
    async fn run_sidecar(&self, index: usize) {
        loop {
            // The reason for the disconnect does not affect the measurement.
            let _ = self.run_stream(index).await;
            self.lost.set(self.lost.get() + 1);
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Stops the sidecar that joined last.
    pub(super) fn leave(&self) {
        if let Some(leave) = self.members.borrow_mut().pop() {
            leave.notify_one();
        }
    }

    pub(super) fn version(&self) -> u64 {
        self.latest.get().0
    }

    /// Returns the total number of bytes that the sidecars have received.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.get()
    }

    /// Returns the number of streams that failed or were closed by the server.
    pub(super) fn lost(&self) -> u32 {
        self.lost.get()
    }

    /// Waits until placement has sent UNLOCK to all sidecars for the same table version. That table
    /// version must be newer than `version`. Returns false on timeout.
    pub(super) async fn unlocked_above(&self, version: u64) -> bool {
        let unlocked = async {
            loop {
                let changed = self.changed.notified();
                let (latest, count) = self.latest.get();
                if latest > version && count >= self.members.borrow().len() {
                    return;
                }
                changed.await;
            }
        };
        timeout(UNLOCK_TIMEOUT, unlocked).await.is_ok()
    }

    async fn run_stream(&self, index: usize) -> Result<()> {
        let mut stream = self.transport.dial().await?;
        let report = self.report(index).encode_to_vec();
        stream.write_all(&http2::open(&report)).await?;
        stream.flush().await?;
        let mut connection = Connection::default();
        let mut buffer = vec![0; BUFFER_BYTES];
        let mut out = Vec::new();
        let mut events = Vec::new();
        loop {
            let count = stream.read(&mut buffer).await?;
            let bytes = buffer.get(..count).filter(|bytes| !bytes.is_empty());
            connection.read(
                bytes.context("the connection was closed")?,
                &mut out,
                &mut events,
            );
            self.bytes.set(self.bytes.get() + u64::try_from(count)?);
            for event in events.drain(..) {
                let Event::Order { step, version } = event else {
                    return Ok(());
                };
                let ack = self.acknowledgment(index, step, version);
                http2::message(&mut out, &ack.encode_to_vec());
                if step == Step::Unlock {
                    self.unlocked(version);
                }
            }
            stream.write_all(&out).await?;
            stream.flush().await?;
            out.clear();
        }
    }

    fn unlocked(&self, version: u64) {
        let (latest, count) = self.latest.get();
        match version.cmp(&latest) {
            std::cmp::Ordering::Less => return,
            std::cmp::Ordering::Equal => self.latest.set((latest, count + 1)),
            std::cmp::Ordering::Greater => self.latest.set((version, 1)),
        }
        self.changed.notify_waiters();
    }

    fn report(&self, index: usize) -> Host {
        Host {
            name: format!(
                "10.{}.{}.{}:50002",
                index >> 16,
                index >> 8 & 255,
                index & 255
            ),
            entities: vec!["actor".into()],
            ..self.message(index, HostOperation::Report)
        }
    }

    fn acknowledgment(&self, index: usize, step: Step, version: u64) -> Host {
        let operation = match step {
            Step::Lock => HostOperation::Lock,
            Step::Update => HostOperation::Update,
            Step::Unlock => HostOperation::Unlock,
        };
        Host {
            version: Some(version),
            ..self.message(index, operation)
        }
    }

    fn message(&self, index: usize, operation: HostOperation) -> Host {
        Host {
            id: match self.transport {
                Transport::Plain(_) => format!("app-{}", index / 10),
                Transport::Tls(_) => APP.into(),
            },
            namespace: NAMESPACE.into(),
            operation: operation.into(),
            ..Host::default()
        }
    }
}

// === impl Transport ===

impl Transport {
    async fn dial(&self) -> io::Result<Box<dyn Socket>> {
        Ok(match self {
            Self::Tls(dialer) => Box::new(dialer.connect().await?),
            Self::Plain(port) => {
                let stream = TcpStream::connect(("127.0.0.1", *port)).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
        })
    }
}
