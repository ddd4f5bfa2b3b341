//! The arguments of `trilby key`.

use std::collections::{BTreeMap, BTreeSet};

use clap::{
    Args, Subcommand, ValueEnum,
    builder::{PossibleValuesParser, TypedValueParser},
};
use trilby_cli_support::KubeconfigFlags;
use trilby_crds::api_key::{
    ApiKeySpec, AppTarget, BuildingBlock, Limits, Permission, Receive, ReceiveProtocol, Targets,
};

/// The arguments of `trilby key`.
#[derive(Debug, Args)]
pub struct Flags {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Namespace of the app [default: the namespace of the kubeconfig context]
    #[arg(long, short, global = true)]
    pub(crate) namespace: Option<String>,
    #[command(flatten)]
    pub(crate) cluster: KubeconfigFlags,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create an API key, and wait until it is ready
    Create(Create),
    /// List the API keys and their connected clients
    List {
        /// List the keys of all namespaces
        #[arg(long, short = 'A', conflicts_with = "namespace")]
        all_namespaces: bool,
    },
    /// Print the environment variables of an API key, including its token
    Env {
        /// Name of the key
        name: String,
        /// Output format
        #[arg(long, short, value_enum, default_value_t = Format::Dotenv)]
        output: Format,
    },
    /// Delete an API key. Its requests are refused and its streams are closed at once
    Revoke {
        /// Name of the key
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the key and of its Secret. Create one key for each person or host
    pub(crate) name: String,
    /// App ID that the key authenticates as
    #[arg(long)]
    app_id: String,
    /// Lifetime of the key, such as 720h, or `never` [default: 2160h]
    #[arg(long, value_name = "DURATION")]
    expires_after: Option<String>,
    /// Maximum number of requests per second
    #[arg(long, value_name = "NUMBER", default_value_t = Limits::default().requests_per_second)]
    requests_per_second: u32,
    /// Maximum number of concurrent requests and streams
    #[arg(long, value_name = "NUMBER", default_value_t = Limits::default().concurrent)]
    concurrent: u32,
    /// Allow `trilby connect` to receive the app's calls in this protocol
    #[arg(long, value_name = "PROTOCOL", value_parser = one_of(ReceiveProtocol::ALL, ReceiveProtocol::as_str))]
    receive: Option<ReceiveProtocol>,
    /// Limit the key to these comma-separated building blocks [default: all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = one_of(BuildingBlock::ALL, BuildingBlock::as_str))]
    building_blocks: Option<Vec<BuildingBlock>>,
    /// Allow the key to invoke these comma-separated apps; billing/invoices allows only the paths
    /// below /invoices [default: none]
    #[arg(long, value_name = "APP[/PREFIX]", value_delimiter = ',')]
    invoke: Vec<String>,
    /// Allow the key to call actors of these comma-separated types [default: none]
    #[arg(long, value_name = "TYPES", value_delimiter = ',')]
    call_actors: Vec<String>,
    /// Allow the key to host these comma-separated actor types [default: none]
    #[arg(long, value_name = "TYPES", value_delimiter = ',')]
    actor_types: Vec<String>,
    /// Grant a permission that keys lack by default. Can be repeated
    #[arg(long, value_name = "PERMISSION", value_parser = one_of(Permission::ALL, Permission::as_str))]
    allow: Vec<Permission>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// `NAME=value`, for --env-file
    Dotenv,
    /// `export NAME='value'`, for `eval` in a POSIX shell
    Shell,
    /// `$env:NAME = 'value'`, for `Invoke-Expression`
    Powershell,
}

impl Create {
    pub(crate) fn spec(&self) -> ApiKeySpec {
        ApiKeySpec {
            app_id: self.app_id.clone(),
            expires_after: self.expires_after.clone(),
            limits: Limits {
                requests_per_second: self.requests_per_second,
                concurrent: self.concurrent,
            },
            building_blocks: self.building_blocks.clone().map(FromIterator::from_iter),
            targets: Targets {
                apps: app_targets(&self.invoke),
                actor_types: self.call_actors.iter().cloned().collect(),
            },
            actor_types: self.actor_types.iter().cloned().collect(),
            allow: self.allow.iter().copied().collect(),
            receive: self.receive.map(|protocol| Receive { protocol }),
        }
    }
}

/// Groups values of `--invoke` by app. An app without a prefix has all paths.
fn app_targets(values: &[String]) -> Vec<AppTarget> {
    let mut apps = BTreeMap::<&str, BTreeSet<String>>::new();
    for value in values {
        let (id, prefix) = value.split_once('/').unwrap_or((value, ""));
        apps.entry(id).or_default().insert(format!("/{prefix}"));
    }
    let target = |(id, mut path_prefixes): (&str, BTreeSet<String>)| {
        if path_prefixes.contains("/") {
            path_prefixes.clear();
        }
        let id = id.to_owned();
        AppTarget { id, path_prefixes }
    };
    apps.into_iter().map(target).collect()
}

/// Returns a parser for the values in `all`, which are written as `name` returns them.
fn one_of<T: Copy + Send + Sync + 'static, const N: usize>(
    all: [T; N],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    let find = move |text: String| {
        all.into_iter()
            .find(|value| name(*value) == text)
            .ok_or("unknown value")
    };
    PossibleValuesParser::new(all.map(name)).try_map(find)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn groups_the_prefixes_of_an_app() {
        let values = ["billing/a", "cart.shop/a", "billing/b/c", "cart.shop"].map(str::to_owned);
        let expected =
            json!([{"id": "billing", "pathPrefixes": ["/a", "/b/c"]}, {"id": "cart.shop"}]);
        assert_eq!(json!(app_targets(&values)), expected);
    }
}
