# shellcheck shell=sh
# has_gossip_socket: whether UDP port 8301 (0x206D) is bound. An agent that loses a conflict over its node name closes
# it for good, but keeps running (docs/contributing/assumptions/consul.md).
has_gossip_socket() { grep -Eqs '^ *[0-9]+: [0-9A-F]+:206D ' /proc/net/udp /proc/net/udp6; }
