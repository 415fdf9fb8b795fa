name: consul-alicloud
description: Availability and security policies for Consul on Alibaba Cloud
runtime: nodejs
