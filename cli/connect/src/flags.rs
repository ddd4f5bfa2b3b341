//! The arguments of `trilby connect` and `trilby listen`.

use std::{ffi::OsString, path::PathBuf};

use anyhow::{Context, Result};
use clap::Args;
use trilby_cli_support::KubeconfigFlags;
use trilby_model::shared::Names;
use trilby_tunnel::Hello;

use crate::random::random_id;

/// The arguments of `trilby connect`.
#[derive(Debug, Args)]
pub struct ConnectFlags {
    #[command(flatten)]
    pub(crate) client: ClientFlags,
    /// Port that the local process listens on. Without this flag, the process can call Dapr but
    /// receives no calls
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    #[arg(required_if_eq("replace", "true"))]
    pub(crate) app_port: Option<u16>,
    /// Command to start with the environment variables for Dapr [default: print the variables]
    #[arg(last = true)]
    pub(crate) command: Vec<OsString>,
}

/// The arguments of `trilby listen`.
#[derive(Debug, Args)]
pub struct ListenFlags {
    #[command(flatten)]
    pub(crate) client: ClientFlags,
    /// Subscribe to a topic, in addition to the app's Subscription resources. Can be repeated
    #[arg(long, value_name = "PUBSUB/TOPIC", value_parser = topic)]
    pub(crate) subscribe: Vec<(String, String)>,
}

/// The arguments that select the app and describe the client.
#[derive(Debug, Args)]
pub(crate) struct ClientFlags {
    /// App ID to connect as
    #[arg(value_parser = Names::of)]
    pub(crate) app: Names,
    /// Namespace of the app [default: the namespace of the API key or of the kubeconfig context]
    #[arg(long, short)]
    pub(crate) namespace: Option<String>,
    /// Use the API key in this file, as printed by `trilby key env` [default: the key in
    /// `DAPR_API_TOKEN` if there is one, and otherwise the kubeconfig]
    #[arg(long, conflicts_with_all = ["context", "kubeconfig"])]
    pub(crate) env_file: Option<PathBuf>,
    /// Receive all of the app's calls, instead of sharing them with the app's pods
    #[arg(long)]
    pub(crate) replace: bool,
    /// Display name of this client [default: the name of this host]
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    pub(crate) cluster: KubeconfigFlags,
}

impl ClientFlags {
    pub(crate) fn hello(&self) -> Result<Hello> {
        let hello = Hello {
            name: self.name.clone().unwrap_or_else(trilby_runtime::hostname),
            session: random_id(),
            replace: self.replace,
            ..Hello::default()
        };
        let name = &hello.name;
        hello
            .validate()
            .with_context(|| format!("failed to use the name {name:?}; set --name"))?;
        Ok(hello)
    }
}

fn topic(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('/');
    let parts = parts.filter(|(pubsub, topic)| !pubsub.is_empty() && !topic.is_empty());
    let (pubsub, topic) = parts.ok_or("expected a Component and a topic, such as pubsub/orders")?;
    Ok((pubsub.to_owned(), topic.to_owned()))
}
