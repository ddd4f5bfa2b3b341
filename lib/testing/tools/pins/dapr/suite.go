//go:build integration

// Package tools keeps the dependencies of Dapr's test suites in the module graph.
package tools

import (
	_ "github.com/dapr/dapr/tests/integration"
	_ "github.com/dapr/dapr/tests/runner"
)
