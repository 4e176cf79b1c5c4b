# A single node under systemd. share/doc/kv/config/kvnode.yaml documents every setting.
node:
  id: 1
  data_dir: /var/lib/kv
# For a cluster, run `kvctl init`. See "Three hosts" in docs/operations/install.md.
