//! Tests the Debian packages in a private overlay of the host's root file system.

use std::{os::unix::fs::symlink, path::Path, process::Command};

use trilby_packaging::packages;
use trilby_test_process::{output, program};
use trilby_test_tools::Group;

use crate::tools::tools;

/// A script that runs a command in an overlay of the root file system. The command is the script's
/// first argument. Start the script in the folder that contains the packages. Writes to the overlay
/// stay in memory and are discarded afterwards.
const OVERLAY_SCRIPT: &str = r#"
mkdir copy
mount -t tmpfs tmpfs copy
mkdir copy/upper copy/work copy/root
mount -t overlay overlay -o lowerdir=/,upperdir=copy/upper,workdir=copy/work copy/root
mount --rbind /proc copy/root/proc
mount --rbind /sys copy/root/sys
mkdir copy/root/packages
cp ./*.deb daprd copy/root/packages
# Otherwise, every dpkg step rebuilds the index of the manual pages.
rm -f copy/root/var/lib/man-db/auto-update
exec chroot copy/root sh -exc "$0"
"#;

/// Script that installs, reinstalls, removes and purges the packages inside the overlay.
const LIFECYCLE_SCRIPT: &str = r#"
dpkg --install /packages/*.deb
test -z "$(dpkg --listfiles trilby trilby-etcd | grep '/daprd$')"
install /packages/daprd /usr/local/bin
systemd-analyze verify trilby.service daprd@orders.service daprd-token@orders.service daprd-token@orders.timer
systemd-analyze security --offline=true --threshold=20 trilby.service
systemctl is-enabled trilby
test "$(id --name --user trilby)" = trilby
test -x /usr/lib/trilby/etcd
grep --line-regexp User=daprd-%i /lib/systemd/system/daprd@.service
test "$(stat --format %U:%a /etc/dapr/apps)" = root:700
test "$(stat --format %U:%G:%a /etc/dapr/resources)" = root:daprd:750
grep 50006 /usr/lib/sysctl.d/10-trilby.conf
/usr/lib/trilby/placement --help | grep initial-cluster
mkdir /var/lib/trilby
echo 'trust-domain: example.com' >/etc/trilby/config.yaml

dpkg --install /packages/trilby_*.deb
grep example.com /etc/trilby/config.yaml

dpkg --remove trilby-etcd trilby
test -e /etc/trilby/config.yaml -a -e /var/lib/trilby -a ! -e /usr/bin/trilby

dpkg --purge trilby
test ! -e /etc/trilby -a ! -e /var/lib/trilby
"#;

#[test]
#[ignore = "needs root, daprd and the Dapr CLI"]
fn packages_keep_user_changes_until_purged() {
    let folder = tempfile::tempdir().unwrap();
    let trilby = program("trilby");
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let tools = tools(&[Group::Daprd, Group::Etcd]);
    symlink(tools.path("daprd"), folder.path().join("daprd")).unwrap();
    let etcd = tools.path("scheduler/etcd");
    let version = env!("CARGO_PKG_VERSION");
    let written = packages::write(folder.path(), &workspace, &trilby, &etcd, version).unwrap();
    assert_eq!(written.len(), 2, "{written:?}");
    let mut copy = Command::new("unshare");
    copy.args(["--mount", "sh", "-ec", OVERLAY_SCRIPT, LIFECYCLE_SCRIPT]);
    output(copy.current_dir(&folder)).unwrap();
}
