// The Dapr release whose daprd the chart injects by default. Its programs are built in a copy of its
// source, so Dapr's own go.sum pins their dependencies.
module trilby.dev/tools/dapr-patched

go 1.26.11

require github.com/dapr/dapr v1.18.12
