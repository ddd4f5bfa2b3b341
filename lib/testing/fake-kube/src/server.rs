//! The fake API server: request handling, responses and injected faults.

pub(crate) mod connector;

use std::{
    collections::{BTreeMap, VecDeque},
    fmt, io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture, stream};
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Frame, Incoming},
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use jiff::fmt::rfc2822::DateTimePrinter;
use kube::{Client, Config};
use parking_lot::{Mutex, MutexGuard};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::watch,
    time::sleep,
};
use tokio_rustls::TlsAcceptor;
use trilby_net::http2::Windows;

use crate::{
    Connector, Network,
    resource::{Key, Resource, query},
    selector::Selector,
    store::{ApiError, Selection, Store},
    watch::Watch,
};

/// Host name in the server's certificate.
const HOST: &str = "kubernetes.default.svc";
/// Maximum number of requests kept for [`ApiServer::take_requests`].
const MAX_RECORDED_REQUESTS: usize = 10_000;

type Body = UnsyncBoxBody<Bytes, io::Error>;
type React = dyn Fn(&Request) -> Option<Reaction> + Send + Sync;

/// An in-memory API server that serves objects of any kind. Clones share the same state.
///
/// It supports resource versions, conflicts, pagination, selectors, watches with bookmarks,
/// metadata-only responses, the `status` and `eviction` subresources, dry runs and preconditions.
///
/// It has no authentication, validation, controllers or field ownership. A server-side apply is
/// treated as a merge. Use a [`Reaction`] to respond to reviews such as `TokenReview`.
#[derive(Clone)]
pub struct ApiServer(Arc<Inner>);

struct Inner {
    store: Arc<Mutex<Store>>,
    changed: watch::Sender<()>,
    requests: Mutex<VecDeque<Request>>,
    react: Mutex<Option<Arc<React>>>,
    network: Network,
    tls: Arc<ServerConfig>,
    /// The server's certificate, as DER.
    der: Vec<u8>,
    pem: String,
}

/// A request received by the [`ApiServer`].
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// HTTP method, such as `PATCH`.
    pub method: String,
    /// URL path, without the query string.
    pub path: String,
    /// Percent-decoded query parameters.
    pub query: BTreeMap<String, String>,
    /// JSON body, or `null` if the body is empty or not JSON.
    pub body: Value,
    /// The `Content-Type` header for a PATCH, and the `Accept` header for other methods.
    pub media_type: String,
}

/// Overrides the normal response to a request.
pub enum Reaction {
    /// Rejects the request with an error status.
    Reject {
        /// HTTP status code, such as 429.
        code: u16,
        /// Value of the `Retry-After` header, in seconds.
        retry_after: Option<u64>,
    },
    /// Responds with this status code and JSON body.
    Respond(u16, Value),
    /// Responds with this text, such as a pod's log.
    Text(String),
    /// Sends the normal response after this delay.
    Delay(Duration),
    /// Awaits this future and applies the reaction that it returns. If the future returns `None`,
    /// the normal response is sent.
    Later(BoxFuture<'static, Option<Reaction>>),
    /// Never responds, and keeps the connection open.
    Silence,
    /// Sends the first half of the normal response, then resets the stream.
    Truncate,
    /// Sends the headers but no body, and keeps the connection open.
    Stall,
}

impl fmt::Debug for ApiServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiServer").finish_non_exhaustive()
    }
}

impl Default for ApiServer {
    fn default() -> Self {
        Self::new()
    }
}

/// Methods for tests to set up and inspect the server.
impl ApiServer {
    /// Creates an empty server with a working network.
    ///
    /// # Panics
    /// Panics if the server's certificate cannot be generated.
    pub fn new() -> Self {
        let names = [HOST, "localhost", "127.0.0.1"].map(str::to_owned);
        let certified =
            rcgen::generate_simple_self_signed(names).expect("failed to generate a certificate");
        let key = PrivateKeyDer::Pkcs8(certified.signing_key.serialize_der().into());
        let chain = vec![certified.cert.der().clone()];
        let tls = ServerConfig::builder_with_provider(
            rustls::crypto::aws_lc_rs::default_provider().into(),
        );
        let mut tls = tls
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .expect("the key matches the certificate");
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // Clients would cache session tickets, which looks like a memory leak.
        tls.send_tls13_tickets = 0;
        Self(Arc::new(Inner {
            store: Arc::default(),
            changed: watch::Sender::new(()),
            requests: Mutex::default(),
            react: Mutex::default(),
            network: Network::default(),
            tls: Arc::new(tls),
            der: certified.cert.der().to_vec(),
            pem: certified.cert.pem(),
        }))
    }

    /// Returns a client for this server, configured like the services' clients.
    ///
    /// # Panics
    /// Panics if the generated certificate is invalid, which should not happen.
    pub fn client(&self) -> Client {
        let host = format!("https://{HOST}").parse().expect("the URL is valid");
        let mut config = Config::new(host);
        config.root_cert = Some(vec![self.0.der.clone()]);
        trilby_k8s::connect(config, Connector(self.clone())).expect("the root is valid")
    }

    /// Returns a kubeconfig for other processes. `address` comes from [`ApiServer::listen`].
    pub fn kubeconfig(&self, address: SocketAddr) -> String {
        let server = json!({
            "server": format!("https://{address}"),
            "certificate-authority-data": STANDARD.encode(&self.0.pem),
        });
        json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "own",
            "clusters": [{"name": "own", "cluster": server}],
            "users": [{"name": "own", "user": {}}],
            "contexts": [{"name": "own", "context": {"cluster": "own", "user": "own"}}],
        })
        .to_string()
    }

    /// Returns the simulated network between the server and its clients.
    pub fn network(&self) -> &Network {
        &self.0.network
    }

    /// Sets the hook that can override the response to each request. Replaces any previous hook.
    pub fn react(&self, react: impl Fn(&Request) -> Option<Reaction> + Send + Sync + 'static) {
        *self.0.react.lock() = Some(Arc::new(react));
    }

    /// Creates or replaces an object, and returns the object with its resource version.
    /// `collection` is a path such as `/api/v1/namespaces/shop/pods`. The path may omit the
    /// namespace if the object specifies one.
    ///
    /// # Panics
    /// Panics if `collection` is not an API path or the object has no name.
    pub fn put(&self, collection: &str, object: Value) -> Value {
        let key = key_of(collection, &object);
        self.change(|store| store.write(key, object))
    }

    /// Creates or replaces these objects, and deletes all other objects in the collection.
    ///
    /// # Panics
    /// Panics if `collection` is not an API path or an object has no name.
    pub fn replace(&self, collection: &str, objects: Vec<Value>) {
        let objects = objects
            .into_iter()
            .map(|object| (key_of(collection, &object), object));
        let objects: BTreeMap<Key, Value> = objects.collect();
        let resource = Resource::parse(collection).expect("the path must name a collection");
        self.change(|store| {
            for gone in store.keys(&resource) {
                if !objects.contains_key(&gone) {
                    let _ = store.delete(&gone);
                }
            }
            for (key, object) in objects {
                store.write(key, object);
            }
        });
    }

    /// Deletes the object at `path`. Returns true if it existed.
    pub fn delete(&self, path: &str) -> bool {
        let key = named(path);
        self.change(|store| store.delete(&key).is_ok())
    }

    /// Returns the object at `path`, if it exists.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.store().get(&named(path)).ok().cloned()
    }

    /// Discards the change history, like an etcd compaction. Watches from older versions must list
    /// again.
    pub fn compact(&self) {
        self.store().compact();
    }

    /// Deletes all Events, as kube-apiserver does an hour after they were written.
    pub fn expire_events(&self) {
        self.store().expire_events();
    }

    /// Returns the requests received since the last call, up to the most recent 10,000.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut *self.0.requests.lock()).into()
    }
}

fn key_of(collection: &str, object: &Value) -> Key {
    let mut resource = Resource::parse(collection).expect("the path must name a collection");
    let metadata = &object["metadata"];
    if let Some(namespace) = metadata["namespace"].as_str() {
        resource.namespace = Some(namespace.to_owned());
    }
    resource.key(
        metadata["name"]
            .as_str()
            .expect("the object must have a name"),
    )
}

fn named(path: &str) -> Key {
    let resource = Resource::parse(path).expect("the path must be an API path");
    resource.key(
        resource
            .name
            .as_deref()
            .expect("the path must end with an object name"),
    )
}

/// Request handling.
impl ApiServer {
    fn store(&self) -> MutexGuard<'_, Store> {
        self.0.store.lock()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let result = change(&mut self.store());
        self.0.changed.send_replace(());
        result
    }

    /// Serves one connection until the client closes it. Connection errors are ignored.
    pub(crate) async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let tls = TlsAcceptor::from(self.0.tls.clone());
        let Ok(stream) = tls.accept(stream).await else {
            return;
        };
        let service = service_fn(move |request| {
            let server = self.clone();
            async move { server.handle(request).await.map(with_date) }
        });
        let http = Windows::CLIENT.server();
        let _ = http.serve_connection(TokioIo::new(stream), service).await;
    }

    async fn handle(
        self,
        request: hyper::Request<Incoming>,
    ) -> Result<Response<Body>, hyper::Error> {
        let request = Request::read(request).await?;
        self.record(&request);
        let react = self.0.react.lock().clone();
        let reaction = react.and_then(|react| react(&request));
        Ok(self.respond(&request, reaction).await)
    }

    async fn respond(&self, request: &Request, mut reaction: Option<Reaction>) -> Response<Body> {
        while let Some(Reaction::Later(later)) = reaction {
            reaction = later.await;
        }
        match reaction {
            None | Some(Reaction::Later(_)) => self.normal_response(request),
            Some(Reaction::Reject { code, retry_after }) => rejection(code, retry_after),
            Some(Reaction::Respond(code, body)) => json_body(code, &body),
            Some(Reaction::Text(text)) => text_body(200, text),
            Some(Reaction::Delay(delay)) => {
                sleep(delay).await;
                self.normal_response(request)
            }
            Some(Reaction::Silence) => std::future::pending().await,
            Some(Reaction::Truncate) => self.normal_response(request).map(truncated),
            Some(Reaction::Stall) => {
                let body = StreamBody::new(stream::pending()).boxed_unsync();
                self.normal_response(request).map(|_| body)
            }
        }
    }

    fn record(&self, request: &Request) {
        let mut requests = self.0.requests.lock();
        if requests.len() == MAX_RECORDED_REQUESTS {
            requests.pop_front();
        }
        requests.push_back(request.clone());
    }

    fn normal_response(&self, request: &Request) -> Response<Body> {
        if request.path == "/version" {
            return json_body(200, &json!({"major": "1", "minor": "34"}));
        }
        let Some(resource) = Resource::parse(&request.path) else {
            return rejection(404, None);
        };
        if request.is_enabled("watch") {
            let selection = request.selection(resource);
            let store = Arc::clone(&self.0.store);
            let changed = self.0.changed.subscribe();
            let lines = Watch::new(store, changed, selection, &request.query).lines();
            let frames = lines.map(|line| Ok(Frame::data(line)));
            return json_response(StreamBody::new(frames).boxed_unsync());
        }
        let result = match (&*request.method, &resource.name) {
            ("GET", None) => Ok(self.list(request, resource)),
            ("GET", Some(name)) => self.store().get(&resource.key(name)).cloned(),
            (_, name) => self.write(request, &resource, name.as_deref()),
        };
        match result {
            Ok(object) if request.media_type.contains("as=PartialObjectMetadata") => {
                json_body(200, &metadata(object))
            }
            Ok(object) => json_body(200, &object),
            Err(error) => json_body(error.code, &error.status()),
        }
    }

    /// Returns one page of a list. Later pages show the current state, but carry the resource
    /// version of the first page. A watch that starts from that version delivers all changes made
    /// since the first page.
    fn list(&self, request: &Request, resource: Resource) -> Value {
        let api_version = resource.api_version.clone();
        let selection = request.selection(resource);
        let store = self.store();
        let token = request
            .query
            .get("continue")
            .and_then(|token| token.split_once('-'));
        let position = token
            .and_then(|(version, from)| Some((version.to_owned(), from.parse::<usize>().ok()?)));
        let (version, from) = position.unwrap_or_else(|| (store.version().to_string(), 0));
        let limit = request
            .query
            .get("limit")
            .and_then(|limit| limit.parse().ok());
        let limit = limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        let mut remaining = store.select(&selection, from);
        let items: Vec<_> = remaining.by_ref().take(limit).collect();
        let next = remaining
            .next()
            .map(|_| format!("{version}-{}", from + limit));
        json!({
            "kind": "List", "apiVersion": api_version, "items": items,
            "metadata": {"resourceVersion": version, "continue": next.unwrap_or_default()},
        })
    }

    fn write(
        &self,
        request: &Request,
        resource: &Resource,
        name: Option<&str>,
    ) -> Result<Value, ApiError> {
        let evicts = resource.subresource.as_deref() == Some("eviction");
        let sent = &request.body["metadata"];
        let key = match (name, sent["name"].as_str(), sent["generateName"].as_str()) {
            (Some(name), ..) | (None, Some(name), _) => resource.key(name),
            (None, None, Some(prefix)) => {
                resource.key(&format!("{prefix}{:05}", self.store().version()))
            }
            // Reviews have no name and are not stored.
            (None, None, None) => return Ok(request.body.clone()),
        };
        let before = self.store().get(&key).cloned();
        if request.method == "DELETE" || evicts {
            let options = if evicts {
                &request.body["deleteOptions"]
            } else {
                &request.body
            };
            let preconditions = &options["preconditions"];
            check(&key, preconditions, &before?)?;
            return self.change(|store| store.delete(&key));
        }
        let after = match (&*request.method, before) {
            ("POST", Ok(_)) => return Err(ApiError::conflict(&key, "AlreadyExists")),
            ("POST", Err(_)) => request.body.clone(),
            ("PATCH", Err(_)) if request.applies() => request.body.clone(),
            (_, Err(error)) => return Err(error),
            ("PATCH", Ok(before)) => {
                check(&key, sent, &before)?;
                part(resource, request.patch(before.clone())?, before)
            }
            (_, Ok(before)) => {
                check(&key, sent, &before)?;
                part(resource, request.body.clone(), before)
            }
        };
        if request.query.contains_key("dryRun") {
            return Ok(after);
        }
        Ok(self.change(|store| store.write(key, after)))
    }
}

/// Checks that the resource version and UID in `expected`, if set, match the stored object.
fn check(key: &Key, expected: &Value, before: &Value) -> Result<(), ApiError> {
    let differs = |field: &str| {
        expected[field]
            .as_str()
            .is_some_and(|value| !value.is_empty() && value != before["metadata"][field])
    };
    if differs("resourceVersion") || differs("uid") {
        return Err(ApiError::conflict(key, "Conflict"));
    }
    Ok(())
}

/// Returns the object that results from a write. A write to a subresource changes only the matching
/// field. For example, a write to `status` changes only the `status` field.
fn part(resource: &Resource, after: Value, mut before: Value) -> Value {
    match &resource.subresource {
        None => after,
        Some(part) => {
            before[part] = after[part].clone();
            before
        }
    }
}

// === impl Request ===

impl Request {
    async fn read(request: hyper::Request<Incoming>) -> Result<Self, hyper::Error> {
        let (parts, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let kind = if parts.method == "PATCH" {
            header::CONTENT_TYPE
        } else {
            header::ACCEPT
        };
        let media_type = parts
            .headers
            .get(kind)
            .and_then(|value| value.to_str().ok());
        Ok(Self {
            method: parts.method.to_string(),
            path: parts.uri.path().to_owned(),
            query: query(parts.uri.query().unwrap_or_default()),
            body: serde_json::from_slice(&body).unwrap_or_default(),
            media_type: media_type.unwrap_or_default().to_owned(),
        })
    }

    /// Returns true if the request is a watch.
    pub fn is_watch(&self) -> bool {
        self.is_enabled("watch")
    }

    fn is_enabled(&self, parameter: &str) -> bool {
        self.query
            .get(parameter)
            .is_some_and(|value| value == "true" || value == "1")
    }

    fn applies(&self) -> bool {
        self.media_type.starts_with("application/apply-patch")
    }

    fn selection(&self, resource: Resource) -> Selection {
        let selector = Selector::new(
            self.query.get("labelSelector"),
            self.query.get("fieldSelector"),
        );
        Selection { resource, selector }
    }

    fn patch(&self, mut object: Value) -> Result<Value, ApiError> {
        if self.media_type.starts_with("application/json-patch") {
            let patch: json_patch::Patch = serde_json::from_value(self.body.clone())
                .map_err(|error| ApiError::invalid(&error))?;
            json_patch::patch(&mut object, &patch).map_err(|error| ApiError::invalid(&error))?;
        } else {
            json_patch::merge(&mut object, &self.body);
        }
        Ok(object)
    }
}

/// Reduces an object or a list to its metadata, for clients that request `PartialObjectMetadata`.
fn metadata(mut object: Value) -> Value {
    let named = |kind: &str, object: &Value| json!({"apiVersion": "meta.k8s.io/v1", "kind": kind, "metadata": object["metadata"]});
    match object["items"].take() {
        Value::Array(items) => {
            let mut list = named("PartialObjectMetadataList", &object);
            let items = items
                .iter()
                .map(|item| named("PartialObjectMetadata", item));
            list["items"] = items.collect();
            list
        }
        _ => named("PartialObjectMetadata", &object),
    }
}

fn json_body(code: u16, value: &Value) -> Response<Body> {
    text_body(code, value.to_string())
}

fn text_body(code: u16, text: String) -> Response<Body> {
    let body = Full::from(text).map_err(|never| match never {});
    let mut response = json_response(body.boxed_unsync());
    *response.status_mut() = StatusCode::from_u16(code).expect("the status code must be valid");
    response
}

fn json_response(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let json = header::HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

fn rejection(code: u16, retry_after: Option<u64>) -> Response<Body> {
    let error = ApiError {
        code,
        reason: "",
        message: format!("refused with {code}"),
    };
    let mut response = json_body(code, &error.status());
    if let Some(seconds) = retry_after {
        response
            .headers_mut()
            .insert(header::RETRY_AFTER, seconds.into());
    }
    response
}

fn truncated(body: Body) -> Body {
    let first = body.into_data_stream().take(1);
    let half = first.map(|data| data.map(|data| Frame::data(data.slice(..data.len() / 2))));
    let end = stream::once(async { Err(io::ErrorKind::ConnectionReset.into()) });
    StreamBody::new(half.chain(end)).boxed_unsync()
}

/// Adds the `Date` header. hyper's own header would not follow a paused clock.
fn with_date(mut response: Response<Body>) -> Response<Body> {
    let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&trilby_runtime::now());
    let date = date.ok().and_then(|date| date.parse().ok());
    response
        .headers_mut()
        .extend(date.map(|date: HeaderValue| (header::DATE, date)));
    response
}
