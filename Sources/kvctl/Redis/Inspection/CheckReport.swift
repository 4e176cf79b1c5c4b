import KVBase
import KVRedisFormat

/// What `--check` has found out about a Redis source.
struct CheckReport: InspectionReport {
    struct TypeRow: Encodable, Equatable {
        let type: String
        var keys = 0
        var elements = 0
        /// The size of the names and the elements, without the overhead of either server.
        var bytes = 0
        var largestKey = ""
        var largestBytes = 0
    }

    struct Command: Encodable, Equatable {
        let name: String
        let calls: UInt64
        /// Whether only operators or servers send the command, in which case it does not count as a problem.
        let isAdministrative: Bool
    }

    /// The commands for administering Redis; kv has its own tools for these jobs.
    private static let administrative: Set<Substring> = [
        "acl", "bgrewriteaof", "bgsave", "cluster", "config", "debug", "failover", "lastsave", "latency", "memory",
        "migrate", "module", "psync", "replconf", "replicaof", "save", "sentinel", "shutdown", "slaveof", "sync",
        "trimslots",
        // These belong to Kvrocks, to which kvctl itself sends NAMESPACE.
        "clusterx", "compact", "namespace",
    ]

    let source: String
    private(set) var types: [TypeRow] = []
    /// The number of keys in each database.
    private(set) var databases: [String: Int] = [:]
    var leftOut: [LeftOut.Entry] = []
    /// The limits of the cluster at which an import would stop.
    var obstacles: [String] = []
    private(set) var refusedCommands: [Command] = []
    /// Notes on settings that the import does not carry over, and on checks that could not run.
    private(set) var notes: [String] = []

    init(source: String) { self.source = source }

    mutating func add(key name: @autoclosure () -> String, in database: UInt64, type: String, elements: Int, bytes: Int)
    {
        databases["\(database)", default: 0] += 1
        let index = types.firstIndex { $0.type >= type } ?? types.count
        if index == types.count || types[index].type != type { types.insert(TypeRow(type: type), at: index) }
        types[index].keys += 1
        types[index].elements += elements
        types[index].bytes += bytes
        if bytes > types[index].largestBytes { (types[index].largestKey, types[index].largestBytes) = (name(), bytes) }
    }

    mutating func add(refusedCommand name: String, calls: UInt64) {
        let isAdministrative = Self.administrative.contains(name.prefix { $0 != "|" })
        refusedCommands.append(Command(name: name, calls: calls, isAdministrative: isAdministrative))
    }

    mutating func note(_ text: String) {
        if !notes.contains(text) { notes.append(text) }
    }

    /// Adds notes on a master's settings that must be carried over by hand; an argument is nil if Redis refused it.
    mutating func noteSettings(memory: ServerInfo?, users: [String]?, notifications: String?) {
        if let policy = memory?["maxmemory_policy"] {
            let limit = memory?.number("maxmemory") ?? 0
            if policy != "noeviction", limit > 0 {
                note(
                    "Redis evicts keys by \(policy) above \(sizeText(limit)) per master. The import does not copy that; "
                        + "set maxmemory and maxmemory-policy on the cluster"
                )
            }
        } else {
            note("Redis does not show its maxmemory-policy. If it evicts keys, set a policy on the cluster too")
        }
        if let others = users?.filter({ $0 != "default" }).ordered() {
            let names = others.prefix(20).joined(separator: ", ") + (others.count > 20 ? ", …" : "")
            if !others.isEmpty {
                note("The import does not copy the ACL users \(names); move them with kvctl user import")
            }
        } else {
            note("Redis refused ACL USERS. The import does not copy users; move them with kvctl user import")
        }
        if let notifications, !notifications.isEmpty {
            note(
                "notify-keyspace-events is '\(notifications)'. If applications rely on that, set it on the cluster too"
            )
        }
    }

    var failure: CtlFailure? {
        if !obstacles.isEmpty {
            let problem = "an import would stop at \(counted(obstacles.count, "limit")) of the cluster"
            return CtlFailure.partial("\(problem); see docs/use/import.md")
        }
        let counts = [
            (leftOut.reduce(0) { $0 + $1.count }, "item"), (refusedCommands.count { !$0.isAdministrative }, "command"),
        ]
        let problems = counts.filter { $0.0 > 0 }.map { counted($0.0, $0.1) }.joined(separator: " and ")
        guard !problems.isEmpty else { return nil }
        return CtlFailure.partial("the cluster would refuse \(problems); see docs/use/import.md")
    }

    var text: String {
        let counts = databases.ordered { Int($0.key) ?? 0 < Int($1.key) ?? 0 }.map {
            "\($0.value) in database \($0.key)"
        }
        var text = "source  \(source)\nkeys    \(counts.isEmpty ? "0" : counts.joined(separator: ", "))\n"
        let rows = types.map { row -> [String] in
            let largest = "\(row.largestKey) (\(sizeText(UInt64(row.largestBytes))))"
            return [row.type, "\(row.keys)", "\(row.elements)", sizeText(UInt64(row.bytes)), largest]
        }
        if !rows.isEmpty {
            let titles = ["TYPE", "KEYS", "ELEMENTS", "SIZE", "LARGEST"]
            text += "\n" + tableText(titles, rows, right: ["KEYS", "ELEMENTS", "SIZE"])
        }
        func section(_ title: String, _ lines: [String]) -> String {
            lines.isEmpty ? "" : "\n\(title):\n" + lines.joined()
        }
        func commands(areAdministrative: Bool) -> [String] {
            refusedCommands.filter { $0.isAdministrative == areAdministrative }.map {
                "  \($0.name.uppercased().replacing("|", with: " ")) (\(counted(Int(clamping: $0.calls), "call")))\n"
            }
        }
        text += section("An import would stop", obstacles.map { "  \($0).\n" })
        text += section("An import would leave out", leftOut.map(\.line))
        text += section("The cluster would refuse these commands", commands(areAdministrative: false))
        text += section("It would also refuse these commands for running Redis", commands(areAdministrative: true))
        text += section("Notes", notes.map { "  \($0).\n" })
        return text + (failure == nil ? "\nFound nothing that stops an import.\n" : "")
    }
}
