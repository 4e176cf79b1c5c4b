import KVAccess
import KVBase
import KVRequests
import NIOCore
import Synchronization

/// The version reported to clients, which use it to choose features.
let redisVersion = "7.4.0"

extension CommandGroup {
    /// Commands that inspect and administer the node.
    static let server = CommandGroup("server", commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command("time", 1, [.fast, .loading, .allowedInScripts], "Returns the time.") {
        (client, arguments) throws(RESPError) in
        try client.time(arguments)
    },
    Command(
        "info",
        -1,
        [.loading, .alone],
        categories: [.dangerous],
        routing: .allShards(.special),
        "Returns the node's status and statistics."
    ) { (client, arguments) throws(RESPError) in
        try client.info(arguments)
    },
    Command("role", 1, [.fast, .loading], categories: [.admin, .dangerous], "Returns the node's replication role.") {
        (client, arguments) throws(RESPError) in
        try client.role(arguments)
    },
    Command(
        "dbsize",
        1,
        [.readOnly, .waitsForWrites, .alone],
        categories: [.keyspace],
        routing: .allShards(.sum),
        "Counts the keys of the selected database."
    ) { (client, arguments) throws(RESPError) in
        try client.countKeys(arguments)
    },
    Command(
        "flushall",
        -1,
        [.write, .admin, .alone],
        categories: [.keyspace, .dangerous],
        routing: .allShards(.allSucceeded),
        "Removes the keys of all databases."
    ) { (client, arguments) throws(RESPError) in
        try client.flush(.all, arguments)
    },
    Command(
        "flushdb",
        -1,
        [.write, .admin, .alone],
        categories: [.keyspace, .dangerous],
        routing: .allShards(.allSucceeded),
        "Removes the keys of the selected database."
    ) { (client, arguments) throws(RESPError) in
        try client.flush(DatabaseSet(client.database), arguments)
    },
    Command(
        "memory",
        -2,
        [.readOnly],
        keys: .second(.inspect),
        subcommands: memorySubcommands,
        "Estimates the size of a key."
    ) { (client, arguments) throws(RESPError) in
        try client.memory(arguments)
    },
    Command("slowlog", -2, [.admin, .loading], subcommands: slowlogSubcommands, "Reads or clears the slow log.") {
        (client, arguments) throws(RESPError) in
        try client.slowLog(arguments)
    },
    Command("config", -2, [.admin, .loading], subcommands: configSubcommands, "Reads or changes settings.") {
        (client, arguments) throws(RESPError) in
        try client.config(arguments)
    },
    Command(
        "command",
        -1,
        [.loading],
        categories: [.connection],
        subcommands: commandSubcommands,
        "Describes commands."
    ) { (client, arguments) throws(RESPError) in
        try client.command(arguments)
    },
]

private let memorySubcommands: [Subcommand] = [
    Subcommand(
        "usage",
        -3,
        keys: .second(.inspect),
        categories: [.read],
        "USAGE key [SAMPLES n]",
        "Estimates a key's size in bytes."
    ),
    .help,
]

private let slowlogSubcommands: [Subcommand] = [
    Subcommand(
        "get",
        -2,
        categories: [.admin, .dangerous],
        routing: .allNodes(),
        "GET [n]",
        "Returns the latest n slow commands (default 10, -1 for all)."
    ),
    Subcommand(
        "len",
        2,
        categories: [.admin, .dangerous],
        routing: .allNodes(.sum),
        "LEN",
        "Returns the length of the slow log."
    ),
    Subcommand(
        "reset",
        2,
        categories: [.admin, .dangerous],
        routing: .allNodes(.allSucceeded),
        isAudited: true,
        "RESET",
        "Clears the slow log."
    ),
    .help,
]

private let configSubcommands: [Subcommand] = [
    Subcommand("get", -3, categories: [.admin, .dangerous], "GET glob …", "Returns the settings whose names match."),
    Subcommand(
        "resetstat",
        2,
        categories: [.admin, .dangerous],
        isAudited: true,
        "RESETSTAT",
        "Resets INFO's commandstats and errorstats."
    ),
    Subcommand("rewrite", 2, categories: [.admin, .dangerous], "REWRITE", "Refused: edit the file and restart."),
    Subcommand(
        "set",
        -4,
        categories: [.admin, .dangerous],
        routing: .allNodes(.allSucceeded),
        isAudited: true,
        "SET name value …",
        "Changes settings of this node until it restarts."
    ),
    .help,
]

private let commandSubcommands: [Subcommand] = [
    Subcommand("count", 2, "COUNT", "Counts the commands."),
    Subcommand("docs", -2, "DOCS [name …]", "Returns command summaries."),
    Subcommand("getkeys", -4, "GETKEYS name argument …", "Extracts the keys from a full command."),
    Subcommand("getkeysandflags", -4, "GETKEYSANDFLAGS name argument …", "Extracts the keys and their flags."),
    Subcommand("info", -2, "INFO [name …]", "Returns arity, flags and key positions; defaults to all commands."),
    Subcommand("list", -2, "LIST [FILTERBY MODULE name | ACLCAT category | PATTERN glob]", "Lists the commands."),
    .help,
]

private let refusals: [RefusedCommands] = [
    RefusedCommands("swapdb", "it would have to rewrite every key of both databases; use MOVE for single keys"),
    RefusedCommands(
        "save bgsave lastsave",
        "every acknowledged write is already on a majority's disks; for a backup, use kvctl snapshot save"
    ),
    RefusedCommands("bgrewriteaof", "the log is truncated automatically"),
    RefusedCommands("replicaof slaveof psync replconf sync", "use kvctl member to change the membership"),
    RefusedCommands("failover", "use kvctl member transfer-leader to change the leader"),
    RefusedCommands("shutdown", "stop the process with a signal or with kvctl member stop"),
    RefusedCommands("lolwut", "it is not supported: INFO shows the version"),
    RefusedCommands("debug", "it is not supported"),
    RefusedCommands(
        of: "memory",
        "doctor malloc-stats purge stats",
        "it is not supported: see INFO memory and the metrics"
    ),
]

// MARK: Handlers

extension RESPConnection {
    fileprivate func time(_ arguments: Arguments) throws(RESPError) {
        let now = shared.settings.now()
        reply { output, _ in
            output.writeArrayHead(2)
            output.writeBulk(String(now / 1_000))
            output.writeBulk(String(now % 1_000 * 1_000))
        }
    }

    fileprivate func info(_ arguments: Arguments) throws(RESPError) {
        let sections = Set((1..<max(1, arguments.count)).map { arguments.text($0).lowercased() })
        let sequence = expectCustom()
        let shared = shared
        shared.service.status { [self] status in
            let map = shared.note(status)
            let writer = InfoWriter(
                status: status,
                map: shared.settings.isRedirecting ? map : nil,
                shared: shared,
                port: info.localPort
            )
            // Without the count the section is empty; the reason is in the metrics.
            let answer: KeyCount.Answer = { [self] keys in
                let text = writer.text(sections, keys: keys)
                finish(sequence) { output, isRESP3 in output.writeText(text, isRESP3: isRESP3) }
            }
            // As DBSIZE: monitors of Redis Cluster add up what the masters say.
            let slots = shared.settings.isRedirecting ? map.ownSlots : nil
            if sections.contains("keyspace") {
                service.census(.stale, of: nil, in: slots) { answer(try? $0.get()) }
            } else if InfoWriter.showsKeyspace(sections), service.mayCount {
                var moment = KeyCounting.Moment(status.groups, slots)
                if slots == nil, status.locations.contains(where: { !$0.nodes.contains(status.node) }) {
                    moment.askedAt = NIODeadline.now().uptimeNanoseconds
                }
                shared.keyCount.ask(shared.service, at: moment, on: loop.eventLoop, answer)
            } else {
                answer(nil)
            }
        }
    }

    /// Every node accepts writes and so reports itself as master; on the cluster listener only leaders do.
    fileprivate func role(_ arguments: Arguments) throws(RESPError) {
        let map = shared.clusterMap
        reply { output, _ in
            if let map, map.own == nil {
                let master = map.master(of: map.ownID)
                output.writeArrayHead(5)
                output.writeBulk("slave")
                output.writeBulk(master?.address.host ?? "")
                output.writeNumber(Int64(master?.address.port ?? 0))
                output.writeBulk(master?.isConnected == true ? "connected" : "connect")
                return output.writeNumber(0)
            }
            let replicas = map?.own?.replicas.filter(\.isConnected) ?? []
            output.writeArrayHead(3)
            output.writeBulk("master")
            output.writeNumber(0)
            output.writeArrayHead(replicas.count)
            for replica in replicas {
                output.writeArrayHead(3)
                output.writeBulk(replica.address.host)
                output.writeBulk(String(replica.address.port))
                output.writeBulk("0")
            }
        }
    }

    fileprivate func countKeys(_ arguments: Arguments) throws(RESPError) {
        let sequence = expectCustom(.read)
        shared.findScope { [self, consistency, database] slots in
            service.census(consistency, of: database, in: slots) { [self] result in
                switch result.map({ $0[database].keys }) {
                case .failure(let error): fail(sequence, error)
                case .success(let count): finish(sequence) { output, _ in output.writeNumber(Int64(clamping: count)) }
                }
            }
        }
    }

    fileprivate func flush(_ databases: DatabaseSet, _ arguments: Arguments) throws(RESPError) {
        if arguments.count > 1 {
            let isKnown = arguments.matches(1, "ASYNC") || arguments.matches(1, "SYNC")
            guard arguments.count == 2, isKnown else { throw .syntax }
        }
        let sequence = expectCustom(.write)
        service.submit(.clearDatabases(databases)) { [self] result in
            switch result {
            case .failure(let error): fail(sequence, error)
            case .success: finish(sequence) { output, _ in output.writeStaticString("+OK\r\n") }
            }
        }
    }

    /// MEMORY USAGE key [SAMPLES n].
    fileprivate func memory(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        if arguments.count > 3 {
            guard arguments.count == 5, arguments.matches(3, "SAMPLES"), try arguments.integer(4) >= 0 else {
                throw .syntax
            }
        }
        let key = try key(arguments, 2)
        if shared.service.hasCollections {
            return batch.collection(.size, count: 1, tag: expect(.result, .read), consistency: consistency) { _ in key }
        }
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.range = (Int64(key.count), 0)
        batch.head(key, tag: expect(.memory, .read, detail), consistency: consistency)
    }

    /// SLOWLOG GET [n] | LEN | RESET.
    fileprivate func slowLog(_ arguments: Arguments) throws(RESPError) {
        let log = shared.slowLog
        if isHelp(arguments) { return }
        if arguments.matches(1, "LEN") {
            let count = log.count
            reply { output, _ in output.writeNumber(Int64(count)) }
        } else if arguments.matches(1, "RESET") {
            log.removeAll()
            replyOK()
        } else if arguments.matches(1, "GET"), arguments.count <= 3 {
            var limit = 10
            if arguments.count == 3 {
                guard let asked = decimal(arguments[2]), asked >= -1 else {
                    throw .line("ERR count should be greater than or equal to -1")
                }
                limit = asked == -1 ? .max : Int(asked)
            }
            let entries = log.latest(limit)
            let names = shared.table.commands.map(\.name) + ["other"]
            reply { output, _ in
                output.writeArrayHead(entries.count)
                for entry in entries { output.write(entry, names) }
            }
        } else {
            throw .line(
                "ERR unknown subcommand or wrong number of arguments for '\(arguments.text(1))'. Try SLOWLOG HELP."
            )
        }
    }

    fileprivate func config(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        guard arguments.matches(1, "GET") else {
            if arguments.matches(1, "RESETSTAT") {
                shared.resetStatistics()
                return replyOK()
            }
            if arguments.matches(1, "SET") { return try setConfiguration(arguments) }
            throw .line("ERR CONFIG REWRITE is not supported; edit the configuration file and restart the node")
        }
        let values = configuration
        let patterns = try (2..<arguments.count).map { (index) throws(RESPError) in
            try GlobPattern(argument: Array(arguments.text(index).lowercased().utf8))
        }
        let found = values.filter { row in patterns.contains { $0.matches(Array(row.0.utf8)) } }
        reply { output, isRESP3 in
            output.writeMapHead(found.count, isRESP3: isRESP3)
            for (name, value) in found {
                output.writeBulk(name)
                output.writeBulk(value)
            }
        }
    }

    /// The settings that CONFIG GET reports.
    ///
    /// `appendfsync` is `always`, because every write is on a majority's disks before it is acknowledged.
    var configuration: [(String, String)] {
        [
            ("appendfsync", "always"), ("appendonly", "yes"), ("bind", info.localHost),
            ("cluster-enabled", shared.settings.isRedirecting ? "yes" : "no"), ("daemonize", "no"),
            ("databases", String(shared.settings.isRedirecting ? 1 : Database.count)),
            ("maxclients", String(shared.connectionsMax.load(ordering: .relaxed))),
            (Self.dataLimitSetting, String(shared.oversight.dataLimit.bytesMax)),
            (ClientMemoryLimit.setting, shared.oversight.clientMemory.text),
            (ReplicaMinimum.setting, String(shared.oversight.replicas.count)),
            ("maxmemory-policy", "noeviction"), ("maxmemory-samples", "5"),
            ("port", info.localPort), ("replicaof", ""), ("slaveof", ""),
            ("proto-max-bulk-len", String(shared.limits.valueBytesMax)), ("save", ""),
            ("slowlog-log-slower-than", String(shared.slowLog.thresholdMicroseconds)),
            ("slowlog-max-len", String(shared.slowLog.lengthMax)),
            ("tcp-keepalive", String(shared.settings.keepAliveDelay.components.seconds)),
            ("timeout", String(shared.settings.idleTimeout.components.seconds)),
        ] + shared.packing.values + messageSettings + shared.oversight.busy.settingValues
    }

    /// CONFIG SET: changes settings of this node until it restarts; a fixed setting accepts only its current value.
    private func setConfiguration(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count % 2 == 0 else { throw .syntax }
        var changes: [() -> Void] = []
        var named: Set<String> = []
        for word in stride(from: 2, to: arguments.count, by: 2).map(arguments.text)
        where !named.insert(word.lowercased()).inserted {
            throw .line("ERR CONFIG SET failed (possibly related to argument '\(word)') - duplicate parameter")
        }
        let present = Dictionary(configuration) { first, _ in first }
        for index in stride(from: 2, to: arguments.count, by: 2) {
            let (name, value) = (arguments.text(index).lowercased(), arguments.text(index + 1))
            let (slowLog, connectionsMax) = (shared.slowLog, shared.connectionsMaxChange)
            switch name {
            case "slowlog-log-slower-than":
                changes.append({ [number = try number(value, -1...Int64.max, name)] in
                    slowLog.thresholdMicroseconds = number
                })
            case "slowlog-max-len":
                changes.append({ [number = try number(value, 0...Int64(SlowLog.lengthLimit), name)] in
                    slowLog.lengthMax = Int(number)
                })
            case "maxclients":
                changes.append({ [number = try number(value, 1...Int64(shared.settings.connectionsMax), name)] in
                    connectionsMax(Int(number))
                })
            case Self.dataLimitSetting: changes.append(try dataLimitChange(to: value))
            case ClientMemoryLimit.setting:
                changes.append({ [shared, limit = try ClientMemoryLimit.Value(value)] in
                    shared.oversight.clientMemory.set(limit)
                })
            case ReplicaMinimum.setting:
                changes.append({ [shared, loop, number = try number(value, 0...Int64(Int32.max), name)] in
                    shared.oversight.replicas.set(Int(number), for: shared, on: loop.eventLoop)
                })
            case _ where BusyScripts.settings.contains(name):
                changes.append({ [shared, number = try number(value, 0...Int64.max, name)] in
                    shared.oversight.busy.setThreshold(milliseconds: number)
                })
            case Self.keyspaceSetting: changes.append(try keyspaceChange(to: value))
            case Self.trackingSetting: changes.append(trackingChange(to: try number(value, 0...Int64.max, name)))
            // RESTORE always checks its payload.
            case "sanitize-dump-payload" where ["yes", "no", "clients"].contains(value): break
            case _ where PackingLimits.isSetting(name):
                changes.append({
                    [packing = shared.packing, number = try number(value, Int64(Int32.min)...Int64.max, name)] in
                    packing.set(name, to: number)
                })
            default:
                guard let fixed = present[name] else {
                    throw .line("ERR Unknown option or number of arguments for CONFIG SET - '\(name)'")
                }
                guard fixed == value else {
                    throw .line("ERR CONFIG SET '\(name)' - the setting is immutable, and stays '\(fixed)'")
                }
            }
        }
        for change in changes { change() }
        let needsMeasuring = named.contains(Self.dataLimitSetting) || named.contains(ReplicaMinimum.setting)
        if needsMeasuring, capture == nil { return replyWhenMeasured() }
        guard named.contains(Self.keyspaceSetting) else { return replyOK() }
        replyWhenSettled(holdingCommands: true) { output, _ in output.writeSimple("OK") }
    }

    private func number(_ text: String, _ bounds: ClosedRange<Int64>, _ name: String) throws(RESPError) -> Int64 {
        guard let number = Int64(text), bounds.contains(number) else {
            throw .line(
                "ERR CONFIG SET '\(name)' - the value must be between \(bounds.lowerBound) and \(bounds.upperBound)"
            )
        }
        return number
    }

    fileprivate func command(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        let table = shared.table
        if arguments.count == 1 {
            describe(table.commands.map { .whole($0) })
        } else if arguments.matches(1, "LIST") {
            try listCommands(arguments)
        } else if arguments.matches(1, "GETKEYS") {
            try commandKeys(arguments.dropping(2), withFlags: false)
        } else if arguments.matches(1, "GETKEYSANDFLAGS") {
            try commandKeys(arguments.dropping(2), withFlags: true)
        } else if arguments.matches(1, "COUNT") {
            reply { output, _ in output.writeNumber(Int64(table.commands.count)) }
        } else if arguments.matches(1, "INFO") {
            describe(arguments.count == 2 ? table.commands.map { .whole($0) } : namedCommands(arguments))
        } else {
            // DOCS.
            let named =
                arguments.count == 2 ? table.commands.map { .whole($0) } : namedCommands(arguments).compactMap { $0 }
            reply { output, isRESP3 in
                output.writeMapHead(named.count, isRESP3: isRESP3)
                for one in named { one.writeDocumentation(to: &output, isRESP3: isRESP3) }
            }
        }
    }
}

extension ByteBuffer {
    /// An entry as Redis gives it.
    ///
    /// Arguments are not kept: keys and values never get into logs.
    fileprivate mutating func write(_ entry: SlowLog.Entry, _ names: [String]) {
        writeArrayHead(6)
        writeNumber(Int64(clamping: entry.id))
        writeNumber(Int64(clamping: entry.at / 1_000))
        writeNumber(Int64(clamping: entry.microseconds))
        writeArrayHead(entry.count > 1 ? 2 : 1)
        writeBulk(names[Int(entry.command)])
        if entry.count > 1 { writeBulk("(\(entry.count) calls in one pipeline)") }
        writeBulk("")
        writeBulk("")
    }
}
