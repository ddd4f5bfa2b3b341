use bytes::{Buf, Bytes};
use futures::FutureExt;
use http::Request;
use parking_lot::Mutex;
use proptest::{collection::vec, prelude::*};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex, join};

use super::*;

/// A socket that records the size of each write.
#[derive(Clone, Default)]
struct Writes(Arc<Mutex<Vec<usize>>>);

impl AsyncWrite for Writes {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        self.0.lock().push(bytes);
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Queues 20 requests of 1 KiB, and returns the writes of one poll of their connection.
async fn writes_of_one_poll(is_batching: bool) -> Vec<usize> {
    let (silent, _server) = duplex(1);
    let writes = Writes::default();
    let stream = BatchedWrites::new(join(silent, writes.clone()), Arc::new(is_batching.into()));
    let (mut client, mut connection) = h2::client::handshake(stream).await.unwrap();
    let mut calls = Vec::new();
    for _ in 0..20 {
        let request = Request::post("http://daprd/").body(()).unwrap();
        let (response, mut body) = client.send_request(request, false).unwrap();
        body.send_data(Bytes::from_static(&[0; 1024]), true)
            .unwrap();
        calls.push(response);
    }
    writes.0.lock().clear();
    assert!((&mut connection).now_or_never().is_none());
    writes.0.lock().clone()
}

#[tokio::test]
async fn one_poll_sends_all_queued_frames_in_full_batches() {
    let single = writes_of_one_poll(false).await;
    let batched = writes_of_one_poll(true).await;
    assert!(single.len() >= 20, "{single:?}");
    assert_eq!(batched.len(), 2, "{batched:?}");
    assert_eq!(batched.iter().sum::<usize>(), single.iter().sum::<usize>());
}

#[tokio::test]
async fn idle_connection_keeps_no_buffer() {
    let mut stream = BatchedWrites::new(Vec::new(), Arc::new(true.into()));
    let mut frame = Buf::chain(&b"head"[..], &b"data"[..]);
    stream.write_all_buf(&mut frame).await.unwrap();
    stream.flush().await.unwrap();
    assert_eq!(stream.stream, b"");
    stream.flush().await.unwrap();
    assert_eq!(stream.stream, b"headdata");
    assert_eq!(stream.batch.capacity(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn slow_reader_gets_all_writes_in_order(
        writes in vec((0..2_usize, 0..3 * MAX_BATCH_BYTES / 2, any::<bool>()), 0..12),
    ) {
        let (near, mut far) = duplex(1000);
        let mut stream = BatchedWrites::new(near, Arc::new(true.into()));
        let mut expected = Vec::new();
        let mut received = Vec::new();
        let send = async {
            for (number, (head, size, is_flushed)) in (0..).zip(writes) {
                let data: Vec<u8> = vec![number; head + size];
                let (head, rest) = data.split_at(head);
                stream.write_all_buf(&mut Buf::chain(head, rest)).await?;
                expected.extend(data);
                if is_flushed {
                    stream.flush().await?;
                }
            }
            stream.shutdown().await
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        runtime.block_on(async { tokio::try_join!(send, far.read_to_end(&mut received)) })?;
        prop_assert!(received == expected);
    }
}
