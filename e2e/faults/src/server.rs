//! The API server: who asks, what is answered, and what goes wrong.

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
use http::{Response, StatusCode, header};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Frame, Incoming},
    service::service_fn,
};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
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

use crate::{
    Connector, Network,
    resource::{Key, Resource, query},
    selector::Selector,
    store::{Refusal, Selection, Store},
    watch::Watch,
};

/// The name in the server's certificate.
const HOST: &str = "kubernetes.default.svc";
/// So many requests are remembered.
const REQUESTS: usize = 10_000;

type Body = UnsyncBoxBody<Bytes, io::Error>;
type React = dyn Fn(&Request) -> Option<Reaction> + Send + Sync;

/// An API server in memory, which serves every kind of object. Clones are the same server.
///
/// It knows versions, conflicts, lists in pages, selectors, watches with bookmarks, metadata alone,
/// `status`, `eviction`, dry runs and preconditions. It asks nobody for an identity, validates
/// nothing, has no owner of fields (an apply merges), and no controllers. Reviews, such as
/// `TokenReview`, are answered by a [`Reaction`].
#[derive(Clone)]
pub struct ApiServer(Arc<Inner>);

struct Inner {
    store: Mutex<Store>,
    changed: watch::Sender<()>,
    requests: Mutex<VecDeque<Request>>,
    react: Mutex<Option<Arc<React>>>,
    network: Network,
    tls: Arc<ServerConfig>,
    /// Its certificate.
    der: Vec<u8>,
    pem: String,
}

/// What a client asks.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// Such as `PATCH`.
    pub method: String,
    /// Without the query.
    pub path: String,
    /// Decoded.
    pub query: BTreeMap<String, String>,
    /// `null` if there is none, or it is no JSON.
    pub body: Value,
    /// How a patch is written; for others, what the client accepts.
    pub media_type: String,
}

/// What a request gets instead of its answer.
pub enum Reaction {
    /// This status, and the seconds after which to ask again.
    Refuse {
        /// Such as 429.
        code: u16,
        /// The header `Retry-After`.
        retry_after: Option<u64>,
    },
    /// This status and body.
    Answer(u16, Value),
    /// A text, such as the log of a pod.
    Text(String),
    /// Its answer, so much later.
    Delay(Duration),
    /// What this comes to; its answer, if that is nothing.
    Later(BoxFuture<'static, Option<Reaction>>),
    /// None at all, while the connection stands.
    Silence,
    /// The first half of it, then the end of the stream.
    Truncate,
    /// The headers, and then no body while the connection stays open.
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

/// What tests do with it.
impl ApiServer {
    /// One without objects, that everybody reaches.
    ///
    /// # Panics
    /// If there is no randomness for its certificate.
    pub fn new() -> Self {
        let names = [HOST, "localhost", "127.0.0.1"].map(str::to_owned);
        let own = rcgen::generate_simple_self_signed(names).expect("the names are valid");
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        let chain = vec![own.cert.der().clone()];
        let tls = ServerConfig::builder().with_no_client_auth();
        let mut tls = tls.with_single_cert(chain, key).expect("the key fits");
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // They would be kept, and look like a leak.
        tls.send_tls13_tickets = 0;
        Self(Arc::new(Inner {
            store: Mutex::default(),
            changed: watch::Sender::new(()),
            requests: Mutex::default(),
            react: Mutex::default(),
            network: Network::default(),
            tls: Arc::new(tls),
            der: own.cert.der().to_vec(),
            pem: own.cert.pem(),
        }))
    }

    /// A client of it, made as the services make theirs.
    ///
    /// # Panics
    /// Never, as long as the certificate is one.
    pub fn client(&self) -> Client {
        let host = format!("https://{HOST}").parse().expect("it is a URL");
        let mut config = Config::new(host);
        config.root_cert = Some(vec![self.0.der.clone()]);
        trilby_k8s::connect(config, Connector(self.clone())).expect("the root is valid")
    }

    /// A kubeconfig for processes, once it [listens](ApiServer::listen) at this address.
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

    /// What lies between it and its clients.
    pub fn network(&self) -> &Network {
        &self.0.network
    }

    /// Decides before each request whether it gets its answer; replaces what decided before.
    pub fn react(&self, react: impl Fn(&Request) -> Option<Reaction> + Send + Sync + 'static) {
        *self.0.react.lock() = Some(Arc::new(react));
    }

    /// Creates or replaces an object. The path is that of its collection, such as
    /// `/api/v1/namespaces/shop/pods`, or of all namespaces if the object names its own. Returns it
    /// with its version.
    ///
    /// # Panics
    /// If the path is none of a collection, or the object has no name.
    pub fn put(&self, collection: &str, object: Value) -> Value {
        let key = key_of(collection, &object);
        self.change(|store| store.write(key, object))
    }

    /// Creates or replaces these objects, and deletes all others of the collection.
    ///
    /// # Panics
    /// As [`put`](Self::put).
    pub fn replace(&self, collection: &str, objects: Vec<Value>) {
        let objects = objects.into_iter().map(|it| (key_of(collection, &it), it));
        let objects: BTreeMap<Key, Value> = objects.collect();
        let resource = Resource::parse(collection).expect("the path names a collection");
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

    /// Deletes the object at this path; whether it was there.
    pub fn delete(&self, path: &str) -> bool {
        let key = named(path);
        self.change(|store| store.delete(&key).is_ok())
    }

    /// The object at this path.
    pub fn get(&self, path: &str) -> Option<Value> {
        self.store().get(&named(path)).ok().cloned()
    }

    /// Forgets older versions, as etcd does: watches from before have to list anew.
    pub fn compact(&self) {
        self.store().forget();
    }

    /// Deletes all Events, as kube-apiserver does an hour after they were written.
    pub fn expire_events(&self) {
        self.store().expire_events();
    }

    /// What was asked since this was last called, up to ten thousand requests.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut *self.0.requests.lock()).into()
    }
}

fn key_of(collection: &str, object: &Value) -> Key {
    let mut resource = Resource::parse(collection).expect("the path names a collection");
    let metadata = &object["metadata"];
    if let Some(namespace) = metadata["namespace"].as_str() {
        resource.namespace = Some(namespace.to_owned());
    }
    resource.key(metadata["name"].as_str().expect("it has a name"))
}

fn named(path: &str) -> Key {
    let resource = Resource::parse(path).expect("the path is one of the API");
    resource.key(resource.name.as_deref().expect("the path ends with a name"))
}

/// What clients see of it.
impl ApiServer {
    pub(crate) fn store(&self) -> MutexGuard<'_, Store> {
        self.0.store.lock()
    }

    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    fn change<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let result = change(&mut self.store());
        self.0.changed.send_replace(());
        result
    }

    /// Serves one connection. Its end is the client's business.
    pub(crate) async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let tls = TlsAcceptor::from(self.0.tls.clone());
        let Ok(stream) = tls.accept(stream).await else {
            return;
        };
        let answer = service_fn(move |request| {
            let server = self.clone();
            async move { server.hear(request).await }
        });
        let http = auto::Builder::new(TokioExecutor::new());
        let _ = http.serve_connection(TokioIo::new(stream), answer).await;
    }

    async fn hear(self, request: hyper::Request<Incoming>) -> Result<Response<Body>, hyper::Error> {
        let request = Request::read(request).await?;
        self.remember(&request);
        let react = self.0.react.lock().clone();
        let reaction = react.and_then(|react| react(&request));
        Ok(self.respond(&request, reaction).await)
    }

    async fn respond(&self, request: &Request, mut reaction: Option<Reaction>) -> Response<Body> {
        while let Some(Reaction::Later(later)) = reaction {
            reaction = later.await;
        }
        match reaction {
            None | Some(Reaction::Later(_)) => self.answer(request),
            Some(Reaction::Refuse { code, retry_after }) => refused(code, retry_after),
            Some(Reaction::Answer(code, answer)) => json_body(code, &answer),
            Some(Reaction::Text(text)) => text_body(200, text),
            Some(Reaction::Delay(delay)) => {
                sleep(delay).await;
                self.answer(request)
            }
            Some(Reaction::Silence) => std::future::pending().await,
            Some(Reaction::Truncate) => self.answer(request).map(truncated),
            Some(Reaction::Stall) => {
                let body = StreamBody::new(stream::pending()).boxed_unsync();
                self.answer(request).map(|_| body)
            }
        }
    }

    fn remember(&self, request: &Request) {
        let mut requests = self.0.requests.lock();
        if requests.len() == REQUESTS {
            requests.pop_front();
        }
        requests.push_back(request.clone());
    }

    fn answer(&self, request: &Request) -> Response<Body> {
        if request.path == "/version" {
            return json_body(200, &json!({"major": "1", "minor": "34"}));
        }
        let Some(resource) = Resource::parse(&request.path) else {
            return refused(404, None);
        };
        if request.asks("watch") {
            let selection = request.selection(resource);
            let lines = Watch::new(self.clone(), selection, &request.query).lines();
            let frames = lines.map(|line| Ok(Frame::data(line)));
            return json_response(StreamBody::new(frames).boxed_unsync());
        }
        let answer = match (&*request.method, &resource.name) {
            ("GET", None) => Ok(self.list(request, resource)),
            ("GET", Some(name)) => self.store().get(&resource.key(name)).cloned(),
            (_, name) => self.write(request, &resource, name.as_deref()),
        };
        match answer {
            Ok(object) if request.media_type.contains("as=PartialObjectMetadata") => {
                json_body(200, &metadata(object))
            }
            Ok(object) => json_body(200, &object),
            Err(refusal) => json_body(refusal.code, &refusal.status()),
        }
    }

    /// Later pages are of a later state, but name the version of the first: a watch from there
    /// tells the difference.
    fn list(&self, request: &Request, resource: Resource) -> Value {
        let (api_version, selection) = (resource.api_version.clone(), request.selection(resource));
        let store = self.store();
        let token = request
            .query
            .get("continue")
            .and_then(|it| it.split_once('-'));
        let place = token
            .and_then(|(version, from)| Some((version.to_owned(), from.parse::<usize>().ok()?)));
        let (version, from) = place.unwrap_or_else(|| (store.version().to_string(), 0));
        let limit = request.query.get("limit").and_then(|it| it.parse().ok());
        let limit = limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX);
        let mut left = store.select(&selection, from);
        let items: Vec<_> = left.by_ref().take(limit).collect();
        let next = left.next().map(|_| format!("{version}-{}", from + limit));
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
    ) -> Result<Value, Refusal> {
        let evicts = resource.subresource.as_deref() == Some("eviction");
        let sent = &request.body["metadata"];
        let key = match (name, sent["name"].as_str(), sent["generateName"].as_str()) {
            (Some(name), ..) | (None, Some(name), _) => resource.key(name),
            (None, None, Some(prefix)) => {
                resource.key(&format!("{prefix}{:05}", self.store().version()))
            }
            // Reviews have no name and are not kept.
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
            ("POST", Ok(_)) => return Err(Refusal::conflict(&key, "AlreadyExists")),
            ("POST", Err(_)) => request.body.clone(),
            ("PATCH", Err(_)) if request.applies() => request.body.clone(),
            (_, Err(refusal)) => return Err(refusal),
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

/// Who names a version or UID means that one alone.
fn check(key: &Key, wanted: &Value, before: &Value) -> Result<(), Refusal> {
    let differs = |field: &str| {
        wanted[field]
            .as_str()
            .is_some_and(|it| !it.is_empty() && it != before["metadata"][field])
    };
    if differs("resourceVersion") || differs("uid") {
        return Err(Refusal::conflict(key, "Conflict"));
    }
    Ok(())
}

/// Through a subresource, only that part is changed.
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
        let media_type = parts.headers.get(kind).and_then(|it| it.to_str().ok());
        Ok(Self {
            method: parts.method.to_string(),
            path: parts.uri.path().to_owned(),
            query: query(parts.uri.query().unwrap_or_default()),
            body: serde_json::from_slice(&body).unwrap_or_default(),
            media_type: media_type.unwrap_or_default().to_owned(),
        })
    }

    /// Whether it is a watch.
    pub fn is_watch(&self) -> bool {
        self.asks("watch")
    }

    fn asks(&self, parameter: &str) -> bool {
        self.query
            .get(parameter)
            .is_some_and(|it| it == "true" || it == "1")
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

    fn patch(&self, mut object: Value) -> Result<Value, Refusal> {
        if self.media_type.starts_with("application/json-patch") {
            let patch: json_patch::Patch = serde_json::from_value(self.body.clone())
                .map_err(|error| Refusal::invalid(&error))?;
            json_patch::patch(&mut object, &patch).map_err(|error| Refusal::invalid(&error))?;
        } else {
            json_patch::merge(&mut object, &self.body);
        }
        Ok(object)
    }
}

/// What is left of an object or a list for those who ask for metadata alone.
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
    *response.status_mut() = StatusCode::from_u16(code).expect("tests know the codes");
    response
}

fn json_response(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let json = header::HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

fn refused(code: u16, retry_after: Option<u64>) -> Response<Body> {
    let refusal = Refusal {
        code,
        reason: "",
        message: format!("refused with {code}"),
    };
    let mut response = json_body(code, &refusal.status());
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
