//go:build tools

// Package tools pins the Consul that `npm start` and the tests build where no release can be downloaded: the last line
// whose modules are all open source (docs/contributing/assumptions/consul.md).
package tools

import _ "github.com/hashicorp/consul"
