//! An HTTP/2 client that writes raw frames, for traffic that no library would send in one burst.

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use trilby_test_process::http2::{
    ACK, CANCEL, DATA, DEFAULT_WINDOW, END_HEADERS, GOAWAY, HEADERS, INITIAL_WINDOW_SIZE,
    MAX_CONCURRENT_STREAMS, PING, PREFACE, RST_STREAM, SETTINGS, WINDOW_UPDATE, frame,
};

/// A gRPC message without fields.
const EMPTY_MESSAGE: [u8; 5] = [0; 5];

/// A connection to an HTTP/2 server. Its methods panic if the server closes the connection.
#[derive(Debug)]
pub struct RawClient<S> {
    socket: S,
    max_streams: u32,
    stream_window: u32,
    connection_window: u32,
    next_stream: u32,
    unsent: Vec<u8>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> RawClient<S> {
    /// Exchanges the settings, and learns the server's flow control windows.
    pub async fn handshake(socket: S) -> Self {
        let mut client = Self {
            socket,
            max_streams: u32::MAX,
            stream_window: DEFAULT_WINDOW,
            connection_window: DEFAULT_WINDOW,
            next_stream: 1,
            unsent: PREFACE.to_vec(),
        };
        client.queue(SETTINGS, 0, 0, &[]);
        // The second round trip acknowledges the server's settings.
        client.flush().await;
        client.flush().await;
        client
    }

    /// Fills the windows of `streams` calls with empty messages, and then starts as many calls with
    /// one message as the server accepts, up to 1,000. Returns the number of messages.
    pub async fn fill_windows(&mut self, path: &str, streams: u32) -> u32 {
        let mut messages = 0;
        for number in 0..self.max_streams.min(1_000) {
            let stream = self.open(path);
            let bytes = if number < streams {
                self.stream_window
            } else {
                5
            };
            let count = bytes.min(self.connection_window) / 5;
            for _ in 0..count {
                self.queue(DATA, 0, stream, &EMPTY_MESSAGE);
            }
            self.connection_window -= 5 * count;
            messages += count;
        }
        self.flush().await;
        messages
    }

    /// Starts `count` calls, and cancels each of them at once.
    pub async fn cancel_calls(&mut self, path: &str, count: u32) {
        for _ in 0..count {
            let stream = self.open(path);
            self.queue(RST_STREAM, 0, stream, &CANCEL.to_be_bytes());
        }
        self.flush().await;
    }

    fn open(&mut self, path: &str) -> u32 {
        // `POST` and `http` from HPACK's static table, and then literals with an indexed name.
        let mut block = vec![0x83, 0x86];
        for (name, value) in [(&[0x04][..], path), (&[0x0f, 0x10], "application/grpc")] {
            block.extend(name);
            block.push(u8::try_from(value.len()).expect("the path should be short"));
            block.extend(value.as_bytes());
        }
        let stream = self.next_stream;
        self.next_stream += 2;
        self.queue(HEADERS, END_HEADERS, stream, &block);
        stream
    }

    fn queue(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        frame(&mut self.unsent, kind, flags, stream, payload);
    }

    /// Sends the queued frames, and waits until the server has processed them.
    async fn flush(&mut self) {
        self.queue(PING, 0, 0, &[0; 8]);
        let unsent = std::mem::take(&mut self.unsent);
        let sent = self.socket.write_all(&unsent).await;
        sent.expect("the connection should stay open");
        self.socket
            .flush()
            .await
            .expect("the connection should stay open");
        while self.receive().await != (PING, ACK) {}
    }

    /// Handles one frame, and returns its type and flags.
    async fn receive(&mut self) -> (u8, u8) {
        let mut head = [0; 9];
        let read = self.socket.read_exact(&mut head).await;
        read.expect("the connection should stay open");
        let [high, middle, low, kind, flags, stream @ ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
        let read = self.socket.read_exact(&mut payload).await;
        read.expect("the connection should stay open");
        assert_ne!(kind, GOAWAY, "{}", String::from_utf8_lossy(&payload));
        match (kind, payload.first_chunk()) {
            (SETTINGS, _) if flags != ACK => self.apply_settings(&payload),
            (WINDOW_UPDATE, Some(bytes)) if stream == [0; 4] => {
                self.connection_window += u32::from_be_bytes(*bytes);
            }
            _ => {}
        }
        (kind, flags)
    }

    fn apply_settings(&mut self, payload: &[u8]) {
        for [high, low, value @ ..] in payload.as_chunks::<6>().0 {
            match u16::from_be_bytes([*high, *low]) {
                MAX_CONCURRENT_STREAMS => self.max_streams = u32::from_be_bytes(*value),
                INITIAL_WINDOW_SIZE => self.stream_window = u32::from_be_bytes(*value),
                _ => {}
            }
        }
        self.queue(SETTINGS, ACK, 0, &[]);
    }
}
