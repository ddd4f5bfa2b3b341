//go:build integration

// Package tools keeps the dependencies of Dapr's integration suite in the module graph.
package tools

import _ "github.com/dapr/dapr/tests/integration"
