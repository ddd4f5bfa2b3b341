//! `trilby key`: creates, lists and revokes API keys.

mod create;
mod error;
mod flags;
mod text;

use std::io::{self, Write};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{DeleteParams, ListParams},
};
use trilby_cli_support::ignore_closed_pipe;
use trilby_crds::{
    api_key::{ApiKey, READY},
    shared_instance::SharedInstance,
};
use trilby_k8s::scoped_api;

use error::failed;
pub use flags::Flags;
use flags::{Command, Format};

/// Runs a subcommand, and returns the exit code.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects a request, or if a new key cannot be issued.
///
/// # Panics
/// Panics if the async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn run(flags: &Flags) -> Result<u8> {
    let client = flags.cluster.client().await?;
    let namespace = flags
        .namespace
        .as_deref()
        .unwrap_or(client.default_namespace());
    let keys = Api::namespaced(client.clone(), namespace);
    let printed = match &flags.command {
        Command::Create(create) => create::create(&keys, namespace, create).await?,
        Command::List { all_namespaces } => {
            list(&client, (!all_namespaces).then_some(namespace)).await?
        }
        Command::Env { name, output } => {
            let secrets = Api::namespaced(client.clone(), namespace);
            environment(&keys, &secrets, name, *output).await?
        }
        Command::Revoke { name } => {
            let deleted = keys.delete(name, &DeleteParams::default()).await;
            deleted.map_err(|error| failed(&format!("delete API key {name}"), error))?;
            format!("Revoked API key {name}.\n")
        }
    };
    ignore_closed_pipe(io::stdout().write_all(printed.as_bytes()))
}

async fn list(client: &Client, namespace: Option<&str>) -> Result<String> {
    let params = ListParams::default();
    let keys = scoped_api::<ApiKey>(client.clone(), namespace);
    let instances = scoped_api::<SharedInstance>(client.clone(), namespace);
    let (keys, instances) = tokio::join!(keys.list(&params), instances.list(&params));
    let keys = keys.map_err(|error| failed("list the API keys", error))?;
    // A user who may not read the instances still sees the keys.
    let instances = instances.map(|instances| instances.items).ok();
    Ok(text::table(
        &keys.items,
        instances.as_deref(),
        trilby_runtime::now(),
    ))
}

async fn environment(
    keys: &Api<ApiKey>,
    secrets: &Api<Secret>,
    name: &str,
    format: Format,
) -> Result<String> {
    let key = keys.get(name).await;
    let key = key.map_err(|error| failed(&format!("read API key {name}"), error))?;
    let is_issued = key
        .status
        .as_ref()
        .is_some_and(|status| status.digest.is_some());
    let cause = key
        .condition(READY)
        .map_or(create::NO_STATUS, |ready| &ready.message);
    ensure!(
        is_issued && !key.is_expired(trilby_runtime::now()),
        "API key {name} cannot be used: {cause}"
    );
    let secret = secrets.get(name).await;
    let secret = secret.with_context(|| format!("failed to read Secret {name}"))?;
    text::variables(&secret, format)
}
