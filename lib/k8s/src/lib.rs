//! Access to the Kubernetes API: client, lists, watches, work queues, Events and Leases.

mod ca_bundle;
mod client;
mod clock;
mod config_map;
mod connection;
mod error;
mod events;
pub mod lease;
mod list;
mod metadata;
mod object;
mod pod_events;
mod proxy;
mod repairs;
mod sanitizer;
#[cfg(feature = "testing")]
pub mod testing;
mod watch;
mod work_queue;

pub use ca_bundle::{keep_ca_bundle, webhook_patch};
pub use client::{client, context_client, open_connection};
pub use clock::api_server_time;
pub use config_map::{ConfigMapData, follow_config_map};
pub use connection::connect;
pub use error::{ClientError, is_conflict, is_forbidden, is_inaccessible, is_missing};
pub use events::Events;
pub use list::{list, scoped_api};
pub use metadata::Metadata;
pub use object::Object;
pub use pod_events::PodEvents;
pub use repairs::Repairs;
pub use sanitizer::Sanitizer;
pub use watch::{Event, events, watch, watch_optional, watch_reduced};
pub use work_queue::WorkQueue;
