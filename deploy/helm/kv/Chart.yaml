apiVersion: v2
name: kv
description: A distributed key-value store for Redis, HTTP and gRPC clients, with TLS and logins
type: application
# scripts/dist fills in the programs' version and commit.
version: 0.0.0
appVersion: "0.0.0"
annotations:
  kv/commit: unknown
# The first version that numbers pods from 1, and gives them their number as a label.
kubeVersion: ">=1.28.0-0"
keywords: [database, key-value, redis, raft]
