// The oldest Dapr release from which the tests migrate. Its programs are built in a copy of its source.
module trilby.dev/tools/dapr-previous

go 1.26.11

require github.com/dapr/dapr v1.17.21
