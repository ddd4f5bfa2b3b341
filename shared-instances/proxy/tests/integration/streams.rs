//! Tests of streams and subscriptions that outlive their replica.

mod configuration;
mod daprd;
mod instance;
mod pods;
mod wire;
mod work;
