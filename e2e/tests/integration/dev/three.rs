//! Three simulated hosts that each run `trilby server`, daprd and an app. Redis and the ledger run
//! outside these hosts. The ledger is a test service that records the apps' events.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    thread,
};

use serde_json::Value;
use trilby_test_process::{Process, output, until};
use trilby_test_tools::Group;

use crate::dev::machine::{DEADLINE, Host, call_at};
use crate::dev::network::{self, OWN_ADDRESS, ip};
use crate::tools::tool;

pub(crate) const NAMES: [&str; 3] = ["vm1", "vm2", "vm3"];

/// The init script of a host. `$0` is the host's name and `$1` is its address. A test can start more
/// programs and set `DAPRD_FLAGS` in the file `extra.sh`.
const BOOT: &str = r#"
cd "$0"
until ip link set eth0 up 2>/dev/null; do sleep 0.1; done
ip link set lo up
ip addr add "$1/24" dev eth0
sed -n 's/^.*reserved_ports = //p' ../sysctl.conf >/proc/sys/net/ipv4/ip_local_reserved_ports
# The TCP settings that docs/guides/self-hosted.md recommends.
for setting in keepalive_time=4 keepalive_intvl=1 keepalive_probes=3 retries2=5; do
    echo "${setting#*=}" >"/proc/sys/net/ipv4/tcp_${setting%=*}"
done
PATH=../bundle:../.dapr/bin:$PATH
while :; do trilby server --config config.yaml; sleep 1; done &
if [ -e ../extra.sh ]; then . ../extra.sh; fi
until trilby server token --config config.yaml --app-id travel --folder . 2>/dev/null; do sleep 0.5; done
. ./environment
export NAMESPACE DAPR_CONTROLPLANE_TRUST_DOMAIN DAPR_SENTRY_TOKEN_FILE DAPR_TRUST_ANCHORS
testapp --host-workflows=true --dapr-grpc-port=3501 --ledger=http://10.7.0.254:3000 &
while :; do
    daprd --app-id travel --app-port 3000 --dapr-http-port 3500 --dapr-grpc-port 3501 \
        --dapr-listen-addresses 0.0.0.0 --resources-path ../resources $DAPRD_CONTROL_PLANE $DAPRD_FLAGS
    sleep 1
done
"#;

/// The kernel settings that the Debian package installs.
const SYSCTL: &str = include_str!("../../../../packaging/debian/10-trilby.conf");

const JOIN: &str = "
for name in vm2 vm3; do
    token=$(cd vm1; ../bundle/trilby server join-token --config config.yaml)
    (cd $name; echo $token | ../bundle/trilby server join 10.7.0.1 --config config.yaml)
done
";

/// An `nft` rule that drops traffic from sidecars to placement. The placement replicas can still
/// reach each other, so the leader does not step down.
const DROP_FOR_PLACEMENT: &str = "\
add table inet dropped { chain input { type filter hook input priority 0; tcp dport 50005 drop; }; }";

const STORE: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.redis
  version: v1
  metadata: [{name: redisHost, value: '10.7.0.254:6379'}, {name: actorStateStore, value: 'true'}]
";

/// The three hosts. They are killed when this value is dropped.
pub(crate) struct ThreeHosts<'m> {
    host: &'m Host,
    running: [Option<Process>; 3],
    _backends: [Process; 2],
}

pub(crate) fn address(index: usize) -> String {
    format!("10.7.0.{}", index + 1)
}

/// Starts Redis on the isolated host, for the apps on all simulated hosts.
pub(crate) fn start_redis() -> Process {
    let mut redis = Command::new("redis-server");
    redis.args(["--bind", OWN_ADDRESS, "--protected-mode", "no"]);
    Process::spawn(redis.args(["--save", ""]).stdout(Stdio::null())).unwrap()
}

fn start_ledger(home: &Path) -> Process {
    let mut ledger = Command::new(home.join("bundle/testapp"));
    Process::spawn(ledger.stdout(Stdio::null())).unwrap()
}

// === impl ThreeHosts ===

impl<'m> ThreeHosts<'m> {
    /// Starts the first host. Then adds the other two hosts to the cluster and starts them. The
    /// procedure follows docs/guides/self-hosted.md.
    pub(crate) fn start(host: &'m Host) -> Self {
        let mut three = Self::start_two(host, &address(2));
        three.boot(2);
        three
    }

    /// Like [`Self::start`], but does not start the third host. `third` is the third host's
    /// address, which is written to every host's configuration.
    pub(crate) fn start_two(host: &'m Host, third: &str) -> Self {
        network::create();
        let home = host.home();
        // Without the `trilby-etcd` package, `trilby` looks for etcd next to its own executable.
        fs::copy(
            tool(Group::Etcd, "scheduler/etcd"),
            home.join("bundle/etcd"),
        )
        .unwrap();
        fs::write(home.join("sysctl.conf"), SYSCTL).unwrap();
        fs::create_dir(home.join("resources")).unwrap();
        fs::write(home.join("resources/store.yaml"), STORE).unwrap();
        for name in NAMES {
            fs::create_dir_all(home.join(name).join("data")).unwrap();
            let peers = format!("peers: {{vm1: 10.7.0.1, vm2: 10.7.0.2, vm3: {third}}}");
            let config = format!("name: {name}\n{peers}\ndata-dir: data\n");
            fs::write(home.join(name).join("config.yaml"), config).unwrap();
        }
        let mut three = Self {
            host,
            running: [None, None, None],
            _backends: [start_redis(), start_ledger(home)],
        };
        three.boot(0);
        three.join();
        three.boot(1);
        three
    }

    /// Replaces text in a host's configuration file. The change takes effect at the host's next
    /// start.
    pub(crate) fn edit(&self, index: usize, old: &str, new: &str) {
        let file = self.host.home().join(NAMES[index]).join("config.yaml");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(old, new)).unwrap();
    }

    /// Waits until a host's log contains `text`.
    pub(crate) fn wait_for_log(&self, index: usize, text: &str) {
        let is_logged = || Ok(self.log(index).contains(text).then_some(()));
        until(text, DEADLINE, is_logged).unwrap();
    }

    /// Starts a host that is down.
    pub(crate) fn boot(&mut self, index: usize) {
        let boot = network::boot(self.host.home(), BOOT, &[NAMES[index], &address(index)]);
        self.running[index] = Some(boot);
    }

    /// Kills a host as if it lost power. The other hosts get no notification that their connections
    /// to this host are dead.
    pub(crate) fn kill(&mut self, index: usize) {
        let mut host = self.running[index].take().unwrap();
        network::set_link(&host, false);
        host.kill().unwrap();
    }

    /// Kills the placement leader in the middle of a ping to a sidecar. At that point, the sidecar
    /// has replied, but the leader has not sent a TCP acknowledgment. Returns the index of that
    /// sidecar's host.
    pub(crate) fn kill_leader_during_ping(&mut self) -> usize {
        let leader = self.leader();
        let other = (leader + 1) % NAMES.len();
        output(self.enter(leader).args(["nft", DROP_FOR_PLACEMENT])).unwrap();
        let to_leader = format!("dst {}:50005", address(leader));
        // Check all connections, because daprd keeps those that it opened while there was no
        // leader.
        let retransmits = || {
            let connections = self.connections(other, &to_leader);
            let all = connections.lines().all(|line| line.contains("timer:(on,"));
            Ok((all && !connections.is_empty()).then_some(()))
        };
        until("a sidecar retransmits", DEADLINE, retransmits).unwrap();
        self.kill(leader);
        other
    }

    /// Disconnects all hosts from each other. The partition lasts until the placement leader has
    /// stepped down and reports that no leader exists.
    pub(crate) fn partition(&self) {
        let count = || [0, 1, 2].map(|index| self.log(index).matches("stepping down").count());
        let before = count();
        ip("link set machines down");
        let stepped_down = || Ok(count().iter().zip(before).position(|(a, b)| *a != b));
        let leader = until("the leader steps down", DEADLINE, stepped_down).unwrap();
        let knows_none = || {
            Ok(self
                .status(leader)
                .contains("a placement leader")
                .then_some(()))
        };
        until(
            "the former leader reports that there is no leader",
            DEADLINE,
            knows_none,
        )
        .unwrap();
        ip("link set machines up");
    }

    /// Returns the output of `trilby server status` on a host.
    fn status(&self, index: usize) -> String {
        let mut status = self.enter(index);
        status.arg(self.host.home().join("bundle/trilby"));
        String::from_utf8(status.args(["server", "status"]).output().unwrap().stdout).unwrap()
    }

    /// Returns the index of the most recently elected placement leader. This method finds the
    /// latest election by comparing log lines, which start with a timestamp.
    fn leader(&self) -> usize {
        let elections = (0..NAMES.len()).filter_map(|index| {
            let log = self.log(index);
            let line = log
                .lines()
                .rfind(|line| line.contains("elected placement leader"))?;
            Some((line.to_owned(), index))
        });
        elections.max().unwrap().1
    }

    /// Returns a host's established TCP connections that match an `ss` filter. Each line shows one
    /// connection and its TCP timer.
    fn connections(&self, index: usize, filter: &str) -> String {
        let ss = ["ss", "-Htno", "state", "established", filter];
        output(self.enter(index).args(ss)).unwrap()
    }

    /// Returns a command that runs its arguments in a host's network namespace.
    fn enter(&self, index: usize) -> Command {
        let id = self.running[index].as_ref().unwrap().pid();
        let mut nsenter = Command::new("nsenter");
        nsenter.args(["--net", &format!("--target={id}")]);
        nsenter
    }

    fn join(&self) {
        until(
            "the other hosts have joined the first host",
            DEADLINE,
            || {
                let mut join = Command::new("sh");
                Ok(output(join.current_dir(self.host.home()).args(["-ec", JOIN])).ok())
            },
        )
        .unwrap();
    }

    /// Returns the combined output of a host's processes.
    fn log(&self, index: usize) -> String {
        fs::read_to_string(self.host.home().join(NAMES[index]).join("log")).unwrap()
    }

    /// Returns the last 300 lines of a host's log, for debugging a failed test.
    fn tail(&self, index: usize) -> String {
        let log = self.log(index);
        // etcd logs this ten times per second while a member is down, which would crowd out
        // everything else.
        let is_kept = |line: &&str| !line.contains("dropped internal Raft message");
        let lines: Vec<&str> = log.lines().filter(is_kept).collect();
        lines[lines.len().saturating_sub(300)..].join("\n")
    }
}

/// Sends a POST request to a host's daprd, and retries until it succeeds.
pub(crate) fn post_at(index: usize, path: &str, body: &Value) {
    let done = || Ok(call_at(&address(index), "POST", 3500, path, body).ok());
    until(path, DEADLINE, done).unwrap();
}

impl Drop for ThreeHosts<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            (0..NAMES.len()).for_each(|index| eprintln!("{}:\n{}", NAMES[index], self.tail(index)));
        }
    }
}
