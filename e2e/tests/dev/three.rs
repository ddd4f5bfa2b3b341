//! Three machines with `trilby server`, a daprd and an application on each, and a broker beside them.

use std::{
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    thread,
};

use serde_json::Value;
use trilby_cluster::{Group, output, until};

use crate::{
    machine::{DEADLINE, Machine, call_at},
    programs::tool,
};

pub(crate) const NAMES: [&str; 3] = ["vm1", "vm2", "vm3"];

/// Where the applications of all machines tell what they did, and their state is.
const BESIDE: &str = "10.7.0.254";

/// What a machine does from its start on, as its first process: `$0` is its name, `$1` its address.
const BOOT: &str = r#"
cd "$0"
until ip link set eth0 up 2>/dev/null; do sleep 0.1; done
ip link set lo up
ip addr add "$1/24" dev eth0
# As docs/guides/self-hosted.md says.
for it in keepalive_time=4 keepalive_intvl=1 keepalive_probes=3 retries2=5; do
    echo "${it#*=}" >"/proc/sys/net/ipv4/tcp_${it%=*}"
done
PATH=../bundle:../.dapr/bin:$PATH
while :; do trilby server --config config.yaml; sleep 1; done &
until trilby token --config config.yaml --app-id travel --folder . 2>/dev/null; do sleep 0.5; done
. ./environment
export NAMESPACE DAPR_CONTROLPLANE_TRUST_DOMAIN DAPR_SENTRY_TOKEN_FILE DAPR_TRUST_ANCHORS
testapp --host-workflows=true --dapr-grpc-port=3501 --ledger=http://10.7.0.254:3000 &
while :; do
    daprd --app-id travel --app-port 3000 --dapr-http-port 3500 --dapr-grpc-port 3501 \
        --dapr-listen-addresses 0.0.0.0 --resources-path ../resources $DAPRD_CONTROL_PLANE
    sleep 1
done
"#;

const JOIN: &str = "
for name in vm2 vm3; do
    token=$(cd vm1; ../bundle/trilby join-token --config config.yaml)
    (cd $name; echo $token | ../bundle/trilby join 10.7.0.1 --config config.yaml)
done
";

/// For `nft`: the replicas still hear each other, so the leader does not step down.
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

/// They end with this.
pub(crate) struct Three<'m> {
    machine: &'m Machine,
    running: [Option<Child>; 3],
    _beside: [Child; 2],
}

fn ip(words: &str) {
    output(Command::new("ip").args(words.split(' '))).unwrap();
}

pub(crate) fn address(index: usize) -> String {
    format!("10.7.0.{}", index + 1)
}

// === impl Three ===

impl<'m> Three<'m> {
    /// Starts the first one, gives the others its keys as docs/guides/self-hosted.md says, and starts them.
    pub(crate) fn start(machine: &'m Machine) -> Self {
        let mut three = Self::start_two(machine, &address(2));
        three.boot(2);
        three
    }

    /// The same, but the last one stays down, and all take it to be at `third`.
    pub(crate) fn start_two(machine: &'m Machine, third: &str) -> Self {
        ip("link add machines type bridge");
        ip(&format!("addr add {BESIDE}/24 dev machines"));
        ip("link set machines up");
        let home = machine.home();
        // Where the package `trilby-etcd` is not installed, it is looked for beside `trilby`.
        fs::copy(
            tool(Group::Etcd, "scheduler/etcd"),
            home.join("bundle/etcd"),
        )
        .unwrap();
        fs::create_dir(home.join("resources")).unwrap();
        fs::write(home.join("resources/store.yaml"), STORE).unwrap();
        for name in NAMES {
            fs::create_dir_all(home.join(name).join("data")).unwrap();
            let peers = format!("peers: {{vm1: 10.7.0.1, vm2: 10.7.0.2, vm3: {third}}}");
            // Placement gets no proof that a machine has lost power, so its actors wait this long.
            let hold = "unreachable-host-timeout: 15s";
            let config = format!("name: {name}\n{peers}\n{hold}\ndata-dir: data\n");
            fs::write(home.join(name).join("config.yaml"), config).unwrap();
        }
        let mut redis = Command::new("redis-server");
        redis.args(["--bind", BESIDE, "--protected-mode", "no", "--save", ""]);
        let mut ledger = Command::new(home.join("bundle/testapp"));
        let beside = [&mut redis, &mut ledger].map(|it| it.stdout(Stdio::null()).spawn().unwrap());
        let mut three = Self {
            machine,
            running: [None, None, None],
            _beside: beside,
        };
        three.boot(0);
        three.join();
        three.boot(1);
        three
    }

    /// Replaces a text in the settings of a machine, for its next start.
    pub(crate) fn edit(&self, index: usize, old: &str, new: &str) {
        let file = self.machine.home().join(NAMES[index]).join("config.yaml");
        fs::write(&file, fs::read_to_string(&file).unwrap().replace(old, new)).unwrap();
    }

    /// Waits until a process of a machine has written this.
    pub(crate) fn says(&self, index: usize, text: &str) {
        let has_said = || Ok(self.log(index).contains(text).then_some(()));
        until(text, DEADLINE, has_said).unwrap();
    }

    /// Starts a machine that is down.
    pub(crate) fn boot(&mut self, index: usize) {
        let home = self.machine.home();
        let log = fs::File::options()
            .create(true)
            .append(true)
            .open(home.join(NAMES[index]).join("log"));
        let log = log.unwrap();
        let mut boot = Command::new("unshare");
        boot.args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        boot.args(["sh", "-ec", BOOT, NAMES[index], &address(index)]);
        boot.current_dir(home).stdout(log.try_clone().unwrap());
        let boot = boot.stderr(log).spawn().unwrap();
        let id = boot.id();
        let network = |id: &str| fs::read_link(Path::new("/proc").join(id).join("ns/net")).ok();
        let outer = network("self");
        let has_own = || Ok((network(&id.to_string()) != outer).then_some(()));
        until("a network of its own", DEADLINE, has_own).unwrap();
        ip(&format!(
            "link add vm{id} type veth peer name eth0 netns {id}"
        ));
        ip(&format!("link set vm{id} master machines up"));
        self.running[index] = Some(boot);
    }

    /// As if its power failed: nobody is told that its connections are closed.
    pub(crate) fn kill(&mut self, index: usize) {
        let mut machine = self.running[index].take().unwrap();
        ip(&format!("link set vm{} down", machine.id()));
        machine.kill().unwrap();
        machine.wait().unwrap();
    }

    /// Kills placement's leader while a sidecar's answer to its ping is not acknowledged, and returns the
    /// machine of that sidecar.
    pub(crate) fn kill_leader_during_ping(&mut self) -> usize {
        let leader = self.leader();
        let other = (leader + 1) % NAMES.len();
        output(self.enter(leader).args(["nft", DROP_FOR_PLACEMENT])).unwrap();
        let to_leader = format!("dst {}:50005", address(leader));
        // All of them, since daprd keeps the connections of its attempts without a leader.
        let retransmits = || {
            let connections = self.connections(other, &to_leader);
            let all = connections.lines().all(|it| it.contains("timer:(on,"));
            Ok((all && !connections.is_empty()).then_some(()))
        };
        until("a sidecar retransmits", DEADLINE, retransmits).unwrap();
        self.kill(leader);
        other
    }

    /// Cuts all machines off from each other until placement's leader has stepped down, and says that it
    /// knows no leader.
    pub(crate) fn partition(&self) {
        let count = || [0, 1, 2].map(|it| self.log(it).matches("stepping down").count());
        let before = count();
        ip("link set machines down");
        let stepped_down = || Ok(count().iter().zip(before).position(|(a, b)| *a != b));
        let leader = until("the leader steps down", DEADLINE, stepped_down).unwrap();
        let knows_none = || {
            Ok(self
                .status(leader)
                .contains("a leader of placement")
                .then_some(()))
        };
        until("it knows no leader", DEADLINE, knows_none).unwrap();
        ip("link set machines up");
    }

    /// What `trilby status` prints on a machine.
    fn status(&self, index: usize) -> String {
        let mut status = self.enter(index);
        status.arg(self.machine.home().join("bundle/trilby"));
        String::from_utf8(status.arg("status").output().unwrap().stdout).unwrap()
    }

    /// The machine whose placement was elected last; a line of the log begins with its time.
    fn leader(&self) -> usize {
        let elections = (0..NAMES.len()).filter_map(|index| {
            let log = self.log(index);
            let line = log.lines().rfind(|it| it.contains("leading: elected"))?;
            Some((line.to_owned(), index))
        });
        elections.max().unwrap().1
    }

    /// The TCP connections of a machine that match a filter of `ss`, a line for each, with its timer.
    fn connections(&self, index: usize, filter: &str) -> String {
        let ss = ["ss", "-Htno", "state", "established", filter];
        output(self.enter(index).args(ss)).unwrap()
    }

    /// Runs the command of its arguments in the network of a machine.
    fn enter(&self, index: usize) -> Command {
        let id = self.running[index].as_ref().unwrap().id();
        let mut nsenter = Command::new("nsenter");
        nsenter.args(["--net", &format!("--target={id}")]);
        nsenter
    }

    fn join(&self) {
        until("the others have joined the first machine", DEADLINE, || {
            let mut join = Command::new("sh");
            Ok(output(join.current_dir(self.machine.home()).args(["-ec", JOIN])).ok())
        })
        .unwrap();
    }

    /// What its processes wrote.
    fn log(&self, index: usize) -> String {
        fs::read_to_string(self.machine.home().join(NAMES[index]).join("log")).unwrap()
    }

    /// The end of that, for a person who looks for a failure.
    fn tail(&self, index: usize) -> String {
        let log = self.log(index);
        // etcd says this ten times a second while a member is down, which would leave no room for the rest.
        let is_kept = |line: &&str| !line.contains("dropped internal Raft message");
        let lines: Vec<&str> = log.lines().filter(is_kept).collect();
        lines[lines.len().saturating_sub(300)..].join("\n")
    }
}

/// Has the daprd of a machine do something, as soon as it can.
pub(crate) fn post_at(index: usize, path: &str, body: &Value) {
    let done = || Ok(call_at(&address(index), "POST", 3500, path, body).ok());
    until(path, DEADLINE, done).unwrap();
}

impl Drop for Three<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            (0..NAMES.len()).for_each(|it| eprintln!("{}:\n{}", NAMES[it], self.tail(it)));
        }
        for machine in self.running.iter_mut().flatten() {
            let _ = machine.kill();
        }
    }
}
