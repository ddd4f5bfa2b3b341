//! The pub/sub Component that `trilby dev --components` writes.

use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, TcpStream},
    time::Duration,
};

use serde_json::{Value, json};

/// Name of the Component, and of its file.
pub(super) const NAME: &str = "pubsub";
pub(super) const IN_MEMORY: &str = "pubsub.in-memory";
const REDIS_PORT: u16 = 6379;
const TIMEOUT: Duration = Duration::from_secs(1);

/// Returns true if a Redis without a password runs at its default address.
pub(super) fn is_redis_running() -> bool {
    let ping = || -> io::Result<bool> {
        let address = (Ipv4Addr::LOCALHOST, REDIS_PORT).into();
        let mut redis = TcpStream::connect_timeout(&address, TIMEOUT)?;
        redis.set_read_timeout(Some(TIMEOUT))?;
        redis.write_all(b"PING\r\n")?;
        let mut response = [0; 5];
        redis.read_exact(&mut response)?;
        Ok(response == *b"+PONG")
    };
    ping().unwrap_or(false)
}

/// Returns the Component for Redis, or for daprd's embedded broker.
pub(super) fn component(has_redis: bool) -> Value {
    let spec = if has_redis {
        let address = format!("{}:{REDIS_PORT}", Ipv4Addr::LOCALHOST);
        let metadata = json!([{"name": "redisHost", "value": address}]);
        json!({"type": "pubsub.redis", "version": "v1", "metadata": metadata})
    } else {
        json!({"type": IN_MEMORY, "version": "v1", "metadata": []})
    };
    json!({
        "apiVersion": "dapr.io/v1alpha1",
        "kind": "Component",
        "metadata": {"name": NAME},
        "spec": spec,
    })
}
