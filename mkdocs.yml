# The manual as a website. Build it with `make docs`, which fails if a page is missing from `nav`.
site_name: kv manual
site_dir: build/site
strict: true
# The site must work from a folder, without a web server.
use_directory_urls: false
# Debian's themes cannot search from a folder, because browsers allow neither workers nor requests there.
theme:
  name: null
  custom_dir: scripts/lib/manual/theme
  static_templates: [search.html]
plugins: []
hooks: [scripts/lib/manual/hooks.py]

nav:
  - Home: index.md
  - Start:
      - Overview: overview.md
      - Getting started: start/getting-started.md
      - Install: operations/install.md
  - Use:
      - Redis compatibility: use/redis-compatibility.md
      - Frameworks: use/frameworks.md
      - Caches: use/caches.md
      - Sentinel: use/sentinel.md
      - etcd's API: use/etcd.md
      - HTTP API: use/http.md
      - gRPC API: use/grpc.md
      - Change stream: use/changes.md
      - Retries: use/retries.md
      - kvctl: use/kvctl.md
      - Console: use/console.md
      - Import and export: use/import.md
  - Operate:
      - Emergencies: operations/emergency.md
      - Runbook: operations/runbook.md
      - Upgrade: operations/upgrade.md
      - Changelog: changelog.md
      - Monitoring: operations/monitoring.md
      - Why is it slow?: operations/slowness.md
      - Members: operations/members.md
      - Placement: operations/placement.md
      - Backup and restore: operations/backup.md
      - Disasters and regions: operations/regions.md
      - Sizing: operations/sizing.md
      - Security: operations/security.md
      - ACL rules: operations/acl.md
      - Threat model: operations/threat-model.md
      - Offline tools: operations/tools.md
      - Performance: operations/performance.md
      - Measure with kvbench: operations/kvbench.md
  - Reference:
      - Settings: reference/settings.md
      - Metrics: reference/metrics.md
      - List of alarms: reference/alarms.md
      - What to do about an alarm: operations/alarms.md
      - kvctl commands: reference/kvctl.md
      - kvbench commands: reference/kvbench.md
      - Redis commands: reference/redis-commands.md
      - HTTP routes: reference/http-routes.md
  - Internals:
      - Architecture: develop/architecture.md
      - Contributing: contributing.md
      - Testing: develop/testing.md
      - Benchmarks: develop/benchmarks.md
      - Redis test results: develop/redis-tests.md
      - Design:
          - design/core.md
          - design/backups.md
          - design/changes.md
          - design/collections.md
          - design/etcd.md
          - design/eviction.md
          - design/fairness.md
          - design/import.md
          - design/memory.md
          - design/answers.md
          - design/messages.md
          - design/placement.md
          - design/recovery.md
          - design/recovery-point.md
          - design/redis.md
          - design/scripts.md
          - design/sentinel.md
          - design/sequences.md
          - design/splits.md
          - design/standby.md
          - design/strings.md
          - design/payloads.md
          - design/threats.md
          - design/transactions.md
          - design/value-files.md
      - Formats:
          - formats/README.md
          - formats/access.md
          - formats/archive.md
          - formats/backup.md
          - formats/change-position.md
          - formats/cluster-state.md
          - formats/collections.md
          - formats/configuration.md
          - formats/console.md
          - formats/controller.md
          - formats/encryption.md
          - formats/entry.md
          - formats/etcd-snapshot.md
          - formats/etcd.md
          - formats/export.md
          - formats/group-manifest.md
          - formats/join.md
          - formats/log.md
          - formats/manifest.md
          - formats/node-yaml.md
          - formats/offline-tools.md
          - formats/peer-call.md
          - formats/peer-frame.md
          - formats/proxy.md
          - formats/recovery.md
          - formats/request.md
          - formats/setup.md
          - formats/sstable.md
          - formats/value-file.md
          - formats/standby.md
          - formats/status.md
          - formats/streams.md
          - formats/strings.md
          - formats/tablet-rows.md
          - formats/usage.md
          - formats/versions.md
