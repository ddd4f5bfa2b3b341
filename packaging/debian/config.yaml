# Settings of `trilby server`. Run `systemctl restart trilby` to apply changes. See
# docs/reference/server-settings.md for all settings and their defaults.

# Address of this host to listen on. The default is empty, which means all addresses.
#listen: ""

# SPIFFE trust domain of the control plane. The default is localhost.
#trust-domain: localhost

# Hosts of a multi-host control plane, as a map of host names to addresses. List an odd number of
# hosts, and use the same map on each of them. By default, the control plane runs on one host.
#peers: {vm1: 10.0.0.1, vm2: 10.0.0.2, vm3: 10.0.0.3}

# File with the URL of a PostgreSQL database in which to store jobs. The group trilby must be able
# to read it. By default, jobs are stored on this host. See docs/guides/server-jobs.md.
#postgres-url-file: /etc/trilby/postgres-url
