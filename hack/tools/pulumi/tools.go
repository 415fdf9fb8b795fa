//go:build tools

// Package tools pins the Pulumi CLI, which runs the engine and end-to-end suites.
package tools

import _ "github.com/pulumi/pulumi/pkg/v3/cmd/pulumi"
