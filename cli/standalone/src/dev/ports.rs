//! Whether ports are free, and who has them.

use std::{
    fmt, fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream},
    path::Path,
    time::Duration,
};

use anyhow::{Result, bail};
use listeners::{Process, Protocol, get_process_by_port};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A port that is needed, and the flag by which another is chosen.
#[derive(Clone, Copy, Debug)]
pub(super) struct Port {
    pub(super) number: u16,
    pub(super) flag: &'static str,
}

/// Who has a port; nobody is known if it is a process of another user, such as a container.
pub(super) struct Holder(Option<Process>);

/// Fails if one of the ports is taken, and says by whom. Returns the process ID of another `trilby dev` if
/// it has the first one.
pub(super) fn check(ports: &[Port]) -> Result<Option<u32>> {
    for (index, port) in ports.iter().enumerate() {
        match holder(port.number) {
            None => {}
            Some(Holder(Some(process))) if index == 0 && is_dev(&process) => {
                return Ok(Some(process.pid));
            }
            Some(Holder(None)) if !has_listener(port.number) => bail!(
                "port {0} is the local end of a connection, as of a daprd that waits for it. Stop your apps \
                 and try again in a minute; `sysctl net.ipv4.ip_local_reserved_ports={0}` prevents it",
                port.number
            ),
            Some(holder) => bail!(
                "port {} is taken by {holder}, or choose another with {}",
                port.number,
                port.flag
            ),
        }
    }
    Ok(None)
}

/// Who has a port on either loopback, if it is not free.
pub(super) fn holder(port: u16) -> Option<Holder> {
    let is_taken = loopbacks(port).into_iter().any(|address| {
        let bound = TcpListener::bind(address);
        bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
    });
    is_taken.then(|| Holder(get_process_by_port(port, Protocol::TCP).ok()))
}

fn has_listener(port: u16) -> bool {
    let connects = |it: &SocketAddr| TcpStream::connect_timeout(it, CONNECT_TIMEOUT).is_ok();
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
                write!(f, "{name}: end it with `kill {pid}`")
            }
            _ => f.write_str(
                "a process of another user. If that is the container of `dapr init`, \
                 end it with `docker stop dapr_placement dapr_scheduler`",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_has_a_port_is_named() {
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
