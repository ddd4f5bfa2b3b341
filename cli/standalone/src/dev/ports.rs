//! Checks that ports are free, and identifies the processes that use them.

use std::{
    fmt, fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream},
    path::Path,
    time::Duration,
};

use anyhow::{Result, bail};
use listeners::{Process, Protocol, get_process_by_port};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A required port, and the flag that changes it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Port {
    pub(super) number: u16,
    pub(super) flag: &'static str,
}

/// The process that uses a port, or `None` if the process cannot be identified. For example,
/// identification fails for containers and for any other process that belongs to another user.
pub(super) struct Holder(Option<Process>);

/// Checks that all `ports` are free. If another `trilby dev` uses the first port, returns the ID of
/// that process. If a port is in use for any other reason, returns an error that names the process
/// that uses the port.
pub(super) fn check(ports: &[Port]) -> Result<Option<u32>> {
    for (index, port) in ports.iter().enumerate() {
        match holder(port.number) {
            None => {}
            Some(Holder(Some(process))) if index == 0 && is_dev(&process) => {
                return Ok(Some(process.pid));
            }
            Some(Holder(None)) if !has_listener(port.number) => bail!(
                "port {0} is in use as the source port of a connection, for example by a daprd \
                 that is trying to connect to it. Stop your apps and try again in a minute. To \
                 prevent this, run `sysctl net.ipv4.ip_local_reserved_ports={0}`",
                port.number
            ),
            Some(holder) => bail!(
                "port {} is in use by {holder}, or choose another port with {}",
                port.number,
                port.flag
            ),
        }
    }
    Ok(None)
}

/// Returns the process that uses `port` on the IPv4 or IPv6 loopback address, or `None` if the port
/// is free.
pub(super) fn holder(port: u16) -> Option<Holder> {
    let is_taken = loopbacks(port).into_iter().any(|address| {
        let bound = TcpListener::bind(address);
        bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    });
    is_taken.then(|| Holder(get_process_by_port(port, Protocol::TCP).ok()))
}

fn has_listener(port: u16) -> bool {
    let connects =
        |address: &SocketAddr| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok();
    loopbacks(port).iter().any(connects)
}

fn loopbacks(port: u16) -> [SocketAddr; 2] {
    [
        (Ipv4Addr::LOCALHOST, port).into(),
        (Ipv6Addr::LOCALHOST, port).into(),
    ]
}

fn is_dev(process: &Process) -> bool {
    let line = fs::read(format!("/proc/{}/cmdline", process.pid)).unwrap_or_default();
    let mut words = line.split(|byte| *byte == 0);
    let program = words.next().unwrap_or_default();
    let program = Path::new(std::str::from_utf8(program).unwrap_or_default());
    program.ends_with("trilby") && words.next() == Some(b"dev")
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Some(process) if process.name != "docker-proxy" => {
                let Process { pid, name, .. } = process;
                write!(f, "{name}: stop it with `kill {pid}`")
            }
            _ => f.write_str(
                "another user's process. If that is a container started by `dapr init`, stop it \
                 with `docker stop dapr_placement dapr_scheduler`",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_process_that_uses_port() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let number = taken.local_addr().unwrap().port();
        let port = Port {
            number,
            flag: "--placement-port",
        };
        let error = check(&[port]).unwrap_err().to_string();
        let own = format!("kill {}`, or choose", std::process::id());
        assert!(error.contains(&own), "{error}");
        drop(taken);
        assert!(check(&[port]).unwrap().is_none());
    }
}
