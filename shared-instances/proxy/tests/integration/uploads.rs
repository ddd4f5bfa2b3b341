//! Tests of HTTP/1.1 uploads that daprd does not read. To TCP, they look like those to a lost node.

use std::{future::pending, pin::pin, time::Duration};

use bytes::Bytes;
use futures::stream;
use http::Request;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use rstest::rstest;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    backend::{Backend, reply},
    client::{Caller, Http},
    relay::{KEYS, cut_off, outbound, replica_at, to_daprd},
    setup::{port, until},
};

const INVOKE: &str = "/v1.0/invoke/a/method/m";
/// More than the buffers of all sockets on the way hold.
const BYTES: usize = 48 << 20;

#[tokio::test]
async fn upload_waits_for_a_daprd_that_does_not_read() {
    let daprd = Backend::start(async |request: Request<Incoming>| {
        // This exceeds every TCP timeout of the relay and the proxy.
        sleep(Duration::from_secs(35)).await;
        let received = request.into_body().collect().await.unwrap();
        reply(200, received.to_bytes().len().to_string())
    })
    .await;
    let pod = Caller::new(to_daprd(daprd.address), Http::One);
    let response = pod.call("POST", INVOKE, &[], vec![0; BYTES]).await;
    assert_eq!(response.body, BYTES.to_string());
}

#[rstest]
#[tokio::test]
#[ignore = "needs root"]
async fn upload_to_a_lost_node_fails(#[values(false, true)] has_response: bool) {
    let daprd = Backend::start(move |request: Request<Incoming>| async move {
        if !has_response {
            pending::<()>().await;
        }
        let frames = stream::once(async move {
            let _unread = request;
            pending::<Result<Frame<Bytes>, hyper::Error>>().await
        });
        http::Response::new(StreamBody::new(frames).boxed())
    })
    .await;
    let replica = replica_at(port(100), daprd.address, KEYS);
    let node = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = outbound(node.local_addr().unwrap(), "");
    let failure = CancellationToken::new();
    let failed = failure.clone();
    tokio::spawn(async move {
        while let Some(Ok((mut client, _))) = failed.run_until_cancelled(node.accept()).await {
            let failed = failed.clone();
            tokio::spawn(async move {
                let mut replica = TcpStream::connect(replica).await.unwrap();
                let copying = copy_bidirectional(&mut client, &mut replica);
                if failed.run_until_cancelled(copying).await.is_none() {
                    // The socket would repeat a heartbeat that has not been acknowledged.
                    sleep(Duration::from_millis(500)).await;
                    cut_off(&client);
                    pending::<()>().await;
                }
            });
        }
    });
    let (mut reader, mut writer) = TcpStream::connect(relay).await.unwrap().into_split();
    let head = format!("POST {INVOKE} HTTP/1.1\r\nhost: a\r\ncontent-length: {BYTES}\r\n\r\n");
    writer.write_all(head.as_bytes()).await.unwrap();
    tokio::spawn(async move { writer.write_all(&vec![0; BYTES]).await });
    until("daprd has the call", async || !daprd.requests().is_empty()).await;
    if has_response {
        assert_eq!(reader.read_u8().await.unwrap(), b'H');
    }
    failure.cancel();
    let mut response = Vec::new();
    let mut closed = pin!(reader.read_to_end(&mut response));
    assert!(timeout(Duration::from_secs(5), &mut closed).await.is_err());
    let closed = timeout(Duration::from_secs(30), closed).await;
    assert!(closed.is_ok(), "the call is stuck");
}
