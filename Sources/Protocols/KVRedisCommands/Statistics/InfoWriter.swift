import KVAdminModel
import KVBase
import KVRequests
import KVScript
import KVService
import Synchronization

/// Formats the node's status as INFO, with the sections and names that Redis exporters expect.
struct InfoWriter: Sendable {
    let status: NodeStatus
    let role: ListenerRole
    let map: ClusterMap?
    let shared: RESPShared
    let port: String

    private static let order = [
        "server", "clients", "memory", "persistence", "stats", "replication", "cpu", "commandstats",
        "errorstats", "cluster", "keyspace",
    ]

    /// The sections that the arguments of INFO name, in lower case.
    static func sections(in arguments: Arguments) -> Set<String> {
        Set((1..<arguments.count).map { arguments.text($0).lowercased() })
    }

    /// Whether the request includes the keyspace section implicitly, by asking for all or the default sections.
    static func showsKeyspace(_ asked: Set<String>) -> Bool {
        asked.isEmpty || !asked.isDisjoint(with: ["all", "everything", "default"])
    }

    /// The text of the requested sections; an empty set means the default sections.
    func text(_ asked: Set<String>, keys: KeyCensus?) -> String {
        let isComplete = !asked.isDisjoint(with: ["all", "everything"])
        let isAll = Self.showsKeyspace(asked)
        let parts = Self.order.filter { $0 != "commandstats" || isComplete || asked.contains($0) }.filter {
            isAll || asked.contains($0)
        }.map { section in
            let lines = lines(of: section, keys: keys).map { "\($0.0):\($0.1)\r\n" }
            return "# \(section.prefix(1).uppercased())\(section.dropFirst())\r\n" + lines.joined()
        }
        return parts.joined(separator: "\r\n")
    }

    private func lines(of section: String, keys: KeyCensus?) -> [(String, String)] {
        switch section {
        case "server":
            let now = shared.settings.now()
            let uptime = now > shared.startedAt ? (now - shared.startedAt) / 1_000 : 0
            return [
                ("redis_version", redisVersion), ("redis_mode", role.mode),
                ("server_name", "kvnode"), ("kvnode_version", status.softwareVersion), ("os", "Linux"),
                ("arch_bits", "64"), ("tcp_port", port), ("server_time_usec", String(now * 1_000)),
                ("run_id", status.incarnation.description), ("node_id", status.node.description),
                ("cluster_id", status.cluster.description), ("uptime_in_seconds", String(uptime)),
                ("uptime_in_days", String(uptime / 86_400)),
            ]
        case "clients":
            return [
                ("connected_clients", String(shared.clientCount)),
                ("monitors", String(shared.oversight.monitors.count)),
                ("paused_actions", "\(shared.oversight.pause.scope)"),
                ("maxclients", String(shared.connectionsMax.load(ordering: .relaxed))),
            ] + shared.blocked.lines + shared.messages.clientLines
        case "memory":
            // `used_memory` also reports resident memory, because the allocated amount is unknown.
            let usage = shared.settings.processUsage.map { usage in
                let now = usage()
                return [
                    ("used_memory", now.residentBytes), ("used_memory_rss", now.residentBytes),
                    ("used_memory_peak", now.residentBytesPeak),
                ]
            }
            let (lua, functions) = (
                UInt64(shared.scripts.engine.idleByteCount), UInt64(shared.scripts.functionEngine.idleByteCount)
            )
            let engines = [
                ("used_memory_lua", lua), ("used_memory_vm_eval", lua), ("used_memory_vm_functions", functions),
                ("used_memory_vm_total", lua + functions),
            ]
            let data = [("data_bytes", status.storage.dataBytes), ("maxmemory", shared.oversight.dataLimit.bytesMax)]
            let sizes = (usage ?? []) + engines + data
            return sizes.map { ($0, String($1)) } + sizes.map { ("\($0)_human", human(bytes: $1)) }
                + [("number_of_cached_scripts", String(shared.scriptCount))]
                + EvictionSettings.infoLines(shared.oversight.dataLimit.eviction)
                + [("lazyfreed_objects", String(shared.oversight.lazyFreeing.freedCount))]
        case "persistence":
            return [
                ("loading", status.isReady ? "0" : "1"), ("rdb_changes_since_last_save", "0"),
                ("rdb_bgsave_in_progress", "0"), ("rdb_last_bgsave_status", "ok"), ("aof_enabled", "1"),
                ("aof_rewrite_in_progress", "0"), ("aof_last_bgrewrite_status", "ok"), ("aof_last_write_status", "ok"),
                ("flushes", String(status.storage.flushes)), ("compactions", String(status.storage.compactions)),
                ("tables", String(status.storage.tables)), ("table_bytes", String(status.storage.tableBytes)),
            ]
        case "stats":
            let commands = shared.commandTotals.reduce(0) { $0 + $1.count }
            let totals = TrafficRates.Amounts(
                commands: Double(commands),
                inputBytes: Double(shared.receivedBytes.value),
                outputBytes: Double(shared.sentBytes.value)
            )
            let rates = shared.rates.rates(totals, now: shared.settings.now())
            let (expired, expiredAtReset) = (
                status.storage.expiredKeys, shared.expiredKeysAtReset.load(ordering: .relaxed)
            )
            let (evicted, evictedAtReset) = (
                status.storage.evictedKeys, shared.evictedKeysAtReset.load(ordering: .relaxed)
            )
            return [
                ("total_connections_received", String(shared.clientTotal)),
                ("total_commands_processed", String(commands)),
                ("instantaneous_ops_per_sec", String(Int(rates.commands))),
                ("instantaneous_input_kbps", twoDecimals(rates.inputBytes / 1_024)),
                ("instantaneous_output_kbps", twoDecimals(rates.outputBytes / 1_024)),
                ("total_net_input_bytes", String(shared.receivedBytes.value)),
                ("total_net_output_bytes", String(shared.sentBytes.value)),
                ("total_error_replies", String(shared.errors.all.reduce(0) { $0 + $1.count })),
                ("rejected_connections", String(shared.rejectedTotal)),
                ("evicted_keys", String(evicted - min(evicted, evictedAtReset))),
                ("expired_keys", String(expired - min(expired, expiredAtReset))),
                ("keyspace_hits", String(shared.reads(.ok))), ("keyspace_misses", String(shared.reads(.notFound))),
            ] + shared.messages.statisticLines(in: role.messageScope)
        case "replication": return replication
        case "cpu":
            guard let usage = shared.settings.processUsage?() else { return [] }
            return [
                ("used_cpu_sys", seconds(usage.systemMicroseconds)), ("used_cpu_user", seconds(usage.userMicroseconds)),
            ]
        case "commandstats":
            return shared.recentCommandTotals.filter { $0.count + $0.rejected > 0 }.map { total in
                let perCall = total.microseconds / Double(max(1, total.count))
                return (
                    "cmdstat_\(total.name)",
                    "calls=\(total.count),usec=\(Int(total.microseconds)),usec_per_call=\(twoDecimals(perCall)),"
                        + "rejected_calls=\(total.rejected),failed_calls=\(total.failed)"
                )
            }
        case "errorstats": return shared.errors.all.map { ("errorstat_\($0.word)", "count=\($0.count)") }
        case "cluster": return [("cluster_enabled", role == .cluster ? "1" : "0")]
        default:
            guard let keys else { return [] }
            return role.databases.filter { keys[$0].keys > 0 }.map { database in
                let count = keys[database]
                let average = count.averageMillisecondsToLive(now: shared.settings.now())
                return ("db\(database.number)", "keys=\(count.keys),expires=\(count.expiring),avg_ttl=\(average)")
            }
        }
    }

    /// The node's role, followed by one line for each group.
    private var replication: [(String, String)] {
        var lines = role.replication(in: map).infoLines
        for group in status.groups {
            let leader = group.leader.map(\.description) ?? "none"
            lines.append(
                (
                    "group\(group.id)",
                    "role=\(group.role),term=\(group.term),leader=\(leader),commit=\(group.commitIndex),"
                        + "applied=\(group.appliedIndex),last=\(group.lastIndex)"
                )
            )
        }
        return lines
    }
}

/// A size as Redis shows it to people, such as `512B` or `1.50M`.
private func human(bytes: UInt64) -> String {
    let power = (63 - (bytes | 1).leadingZeroBitCount) / 10
    guard power > 0 else { return "\(bytes)B" }
    return twoDecimals(Double(bytes) / Double(UInt64(1) << (10 * power))) + ["K", "M", "G", "T", "P", "E"][power - 1]
}

/// Formats microseconds as seconds with six decimal places.
private func seconds(_ microseconds: UInt64) -> String {
    let rest = String(microseconds % 1_000_000)
    return "\(microseconds / 1_000_000)." + String(repeating: "0", count: 6 - rest.count) + rest
}

private func twoDecimals(_ number: Double) -> String {
    let hundredths = Int((number * 100).rounded())
    let rest = hundredths % 100
    return "\(hundredths / 100).\(rest < 10 ? "0" : "")\(rest)"
}
