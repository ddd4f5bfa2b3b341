version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule: {interval: weekly}
    groups:
      crates: {patterns: ["*"]}
  # This module pins the etcd that ships with the scheduler.
  - package-ecosystem: gomod
    directory: /lib/testing/tools/pins/etcd
    schedule: {interval: weekly}
    groups:
      modules: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
