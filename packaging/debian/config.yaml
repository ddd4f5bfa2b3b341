# Settings of `trilby server`, for `systemctl restart trilby`. All are in docs/guides/self-hosted.md; these are the defaults.

# An address of this machine; all when empty
#listen: ""

# Of the control plane
#trust-domain: localhost

# The machines that share the work, by host name: the same on each, an odd number
#peers: {vm1: 10.0.0.1, vm2: 10.0.0.2, vm3: 10.0.0.3}
