//! The parts of a session that are particular to a configuration store.

use std::net::SocketAddr;

use http::Response;
use hyper::body::Frame;
use trilby_proxy_core::resume::{
    configuration::{Items, grpc_items, grpc_read},
    framing::framed,
};

use super::Session;
use crate::{body::Body, messages::Messages, response};

/// `UnsubscribeConfigurationResponse` with `ok` set.
const CANCELED: &[u8] = &[0x08, 1];

impl Session {
    /// Closes the stream and returns the response, if the app knows the subscription as `id`.
    pub(in crate::relay::streams) fn unsubscribe(&self, id: &str) -> Option<Response<Body>> {
        self.subscriber.id.get().filter(|own| *own == id)?;
        self.subscriber.canceled.cancel();
        Some(response::grpc_message(CANCELED))
    }

    pub(super) async fn read_initial_items(&self, from: SocketAddr, request: &[u8]) {
        self.subscriber.begin(self.items(from, request)).await;
    }

    pub(super) async fn send_missed_items(&self, from: SocketAddr, request: &[u8]) {
        let items = self.subscriber.read(|| self.items(from, request)).await;
        // No update may pass between the comparison and its result.
        if let Ok(permit) = self.to_app.reserve().await
            && let Some(update) = self.subscriber.missed(items)
        {
            permit.send(Frame::data(framed(&update.to_message())));
        }
    }

    async fn items(&self, from: SocketAddr, request: &[u8]) -> Option<Items> {
        let (path, message) = grpc_read(self.head.uri.path(), request);
        let mut head = self.head.clone();
        head.uri = path.parse().ok()?;
        head.headers.remove(http::header::CONTENT_LENGTH);
        let response = self.pool.send(from, head, framed(&message).into()).await;
        grpc_items(&Messages::of_response(response.ok()?).next().await?)
    }
}
