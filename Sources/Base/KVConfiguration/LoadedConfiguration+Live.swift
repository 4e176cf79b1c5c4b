// Changes one setting of a running process.

extension LoadedConfiguration {
    /// The settings that can change without a restart.
    package static let livePaths: Set<String> = [
        "alarms.descriptors_percent", "alarms.disk_free", "alarms.memory_percent",
        "grpc.message_timeout", "grpc.write_timeout",
        "http.body_timeout", "http.idle_timeout", "http.write_timeout",
        "limits.connections", "limits.loaded_script_bytes", "limits.pipeline", "limits.script_memory",
        "limits.script_steps", "limits.script_time", "limits.watched_keys",
        "log.retain.bytes", "log.retain.entries", "log.retain.time", "log.retained_max",
        "logging.level", "logging.slow_request",
        "peer.bulk_bytes_per_second", "peer.standby_bytes_per_second",
        "placement.capacity", "placement.divide", "placement.repair_after", "placement.rest_after_move",
        "placement.shards_per_group", "placement.split_size",
        "resp.command_timeout", "resp.idle_timeout", "resp.write_timeout",
        "storage.check_bytes_per_second", "storage.l0.compact_at", "storage.l0.slow_at", "storage.l0.stop_at",
        "storage.threads.background", "storage.threads.read",
    ]

    package enum ChangeError: Error, Sendable, Equatable {
        /// There is no such setting; `nearest` suggests a similar name.
        case unknown(nearest: String?)
        /// The setting is read only at startup.
        case isFixed
        /// The value is invalid, or contradicts another setting.
        case wrong(String)

        /// The message for the operator who tried to change `path`.
        package func text(about path: String) -> String {
            switch self {
            case .unknown(let nearest): "there is no setting '\(path)'" + (nearest.map { "; nearest: \($0)" } ?? "")
            case .isFixed where path == "placement.replicas":
                "\(path) is read only when the cluster is created; run 'kvctl placement on --replicas N' instead"
            case .isFixed where path == "cluster.shards":
                "\(path) is only the initial number of shards; to get more, use 'kvctl shard split'"
            case .isFixed where path == "cluster.name":
                "\(path) is fixed when the cluster is created; for another value, create a new cluster, and copy the"
                    + " data with 'kvctl export' and 'kvctl import'"
            case .isFixed where path == "cluster.nodes" || path == "cluster.join":
                "\(path) does not change the members of an existing cluster; use 'kvctl member' instead"
            case .isFixed:
                "\(path) cannot change without a restart: edit the configuration files, and restart the nodes one at"
                    + " a time. 'kvctl config show --all' marks the settings that need no restart"
            case .wrong(let text): text
            }
        }
    }

    static func liveSetting(_ path: String) throws(ChangeError) -> Setting {
        guard let setting = Schema.byPath[path] else {
            throw .unknown(nearest: nearestName(to: path, among: Schema.all.map(\.path)))
        }
        guard livePaths.contains(path) else { throw .isFixed }
        return setting
    }

    static func liveValue(_ path: String, _ text: String) throws(ChangeError) -> SettingValue {
        switch try liveSetting(path).kind.parse(text) {
        case .wrong(let what, let nearest):
            throw .wrong("\(path): \(what)" + (nearest.map { "; nearest: \($0)" } ?? ""))
        case .right(let value): return value
        }
    }

    /// Returns the configuration with one setting changed.
    func changing(_ path: String, to text: String, origin: Origin) throws(ChangeError) -> LoadedConfiguration {
        let value = try Self.liveValue(path, text)
        var changed = self
        changed.settings[path] = FoundSetting(value: value, origin: origin)
        let isStored = try Self.liveSetting(path).store(&changed.configuration, value)
        precondition(isStored, "\(path) cannot hold \(value)")
        let problems = changed.contradictions()
        guard problems.isEmpty else { throw .wrong(problems.map(\.message).joined(separator: "; ")) }
        return changed
    }
}
