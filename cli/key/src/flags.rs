//! The arguments of `trilby key`.

use clap::{
    Args, Subcommand, ValueEnum,
    builder::{PossibleValuesParser, TypedValueParser},
};
use trilby_cli_support::KubeconfigFlags;
use trilby_crds::api_key::{
    ApiKeySpec, BuildingBlock, Limits, Permission, Receive, ReceiveProtocol,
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
            actor_types: self.actor_types.iter().cloned().collect(),
            allow: self.allow.iter().copied().collect(),
            receive: self.receive.map(|protocol| Receive { protocol }),
        }
    }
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
