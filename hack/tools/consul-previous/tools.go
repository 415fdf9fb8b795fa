//go:build tools

// Package tools pins the Consul of one minor version earlier, from which the tests of operations roll to ours.
package tools

import _ "github.com/hashicorp/consul"
