// The Dapr release that Trilby follows: its daprd, its test suites and its chart. The programs are
// built in a copy of the source, so Dapr's own go.sum pins their dependencies.
module trilby.dev/tools/dapr

go 1.26.11

require github.com/dapr/dapr v1.18.12
