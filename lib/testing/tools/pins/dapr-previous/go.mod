// The Dapr release whose chart the upgrade tests start from. No program is built from this module.
module trilby.dev/tools/dapr-previous

go 1.26.11

require github.com/dapr/dapr v1.17.21
