import KVAccess
import KVBase
import KVRequests
import NIOCore

extension CommandGroup {
    /// Commands for Redis Cluster clients.
    static let cluster = CommandGroup("cluster", commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command(
        "cluster",
        -2,
        [.loading, .alone, .allowedInScripts],
        subcommands: clusterSubcommands,
        "Shows which nodes serve which slots."
    ) { (session, arguments) throws(RESPError) in
        try ClusterCommands(session: session).cluster(arguments)
    }.nested { (session, arguments) throws(RESPError) in
        guard arguments.matches(1, "KEYSLOT") || session.role != .cluster else {
            throw .own("ERR This Redis command is not allowed from script: of CLUSTER, only KEYSLOT is")
        }
        try ClusterCommands(session: session).cluster(arguments)
    },
    Command(
        "readonly",
        1,
        [.fast, .loading],
        categories: [.connection],
        "Allows stale reads from the nearest replica, on the cluster listener."
    ) { (session, _) throws(RESPError) in
        ClusterCommands(session: session).setStaleReads(true)
    },
    Command("readwrite", 1, [.fast, .loading], categories: [.connection], "Makes reads linearizable again.") {
        (session, _) throws(RESPError) in
        ClusterCommands(session: session).setStaleReads(false)
    },
    Command("asking", 1, [.fast, .loading], categories: [.connection], "Does nothing: no shard is ever half moved.") {
        (session, arguments) throws(RESPError) in
        try ClusterCommands(session: session).asking(arguments)
    }.ordered(as: .local),
]

private let clusterSubcommands: [Subcommand] = [
    Subcommand("countkeysinslot", 3, "COUNTKEYSINSLOT slot", "Counts a slot's keys by scanning its shard."),
    Subcommand("getkeysinslot", 4, "GETKEYSINSLOT slot count", "Lists a slot's keys by scanning its shard."),
    Subcommand("info", 2, "INFO", "Shows whether all slots have a leader."),
    Subcommand("keyslot", 3, "KEYSLOT key", "Returns the slot of a key."),
    Subcommand("links", 2, "LINKS", "Returns an empty list, because there is no cluster bus."),
    Subcommand("myid", 2, "MYID", "Returns this node's id."),
    Subcommand("myshardid", 2, "MYSHARDID", "Returns the id of this node's master, or its own if it is a master."),
    Subcommand("nodes", 2, "NODES", "Lists the nodes; use kvctl to change members and slots."),
    Subcommand("replicas", 3, "REPLICAS node-id", "Lists the replicas of a master."),
    Subcommand("shards", 2, "SHARDS", "Lists each master with its slots and replicas."),
    Subcommand("slaves", 3, "SLAVES node-id", "Same as REPLICAS."),
    Subcommand("slots", 2, "SLOTS", "Lists each slot range with its nodes."),
    .help,
]

private let refusals: [RefusedCommands] = [
    RefusedCommands(of: "cluster", "meet forget", "use kvctl member to change the membership"),
    RefusedCommands(
        of: "cluster",
        "addslots addslotsrange delslots delslotsrange flushslots setslot migration",
        "use kvctl shard to move slots"
    ),
    RefusedCommands(of: "cluster", "failover", "use kvctl member transfer-leader to change the leader"),
    RefusedCommands(of: "cluster", "replicate", "the cluster places replicas automatically"),
    RefusedCommands(
        of: "cluster",
        "count-failure-reports slot-stats",
        "it is not supported: see kvctl status and the metrics"
    ),
    RefusedCommands(
        of: "cluster",
        "bumpepoch reset saveconfig set-config-epoch",
        "nodes manage their cluster state automatically"
    ),
]

// MARK: Handlers

struct ClusterCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func cluster(_ arguments: Arguments) throws(RESPError) {
        if let refusal = session.role.refusalOfClusterCommand(arguments) { throw refusal }
        if isHelp(arguments) { return }
        if arguments.matches(1, "KEYSLOT") {
            let slot = Slot(key: arguments[2])
            reply { output, _ in output.writeNumber(Int64(slot.rawValue)) }
        } else if arguments.matches(1, "SLOTS") {
            answer { output, map, isRESP3 in output.writeSlots(map, isRESP3: isRESP3) }
        } else if arguments.matches(1, "SHARDS") {
            answer { output, map, isRESP3 in output.writeShards(map, isRESP3: isRESP3) }
        } else if arguments.matches(1, "NODES") {
            answer { output, map, isRESP3 in
                output.writeText(map.nodes.map { map.line(of: $0) + "\n" }.joined(), isRESP3: isRESP3)
            }
        } else if arguments.matches(1, "REPLICAS") || arguments.matches(1, "SLAVES") {
            listReplicas(of: arguments.shown(2, bytesMax: 128))
        } else if arguments.matches(1, "MYSHARDID") {
            answer { output, map, _ in output.writeBulk(map.id(of: map.master(of: map.ownID)?.id ?? map.ownID)) }
        } else if arguments.matches(1, "INFO") {
            answer { output, map, isRESP3 in output.writeText(map.information, isRESP3: isRESP3) }
        } else if arguments.matches(1, "MYID") {
            answer { output, map, _ in output.writeBulk(map.id(of: map.ownID)) }
        } else if arguments.matches(1, "LINKS") {
            reply { output, _ in output.writeArrayHead(0) }
        } else if arguments.matches(1, "COUNTKEYSINSLOT") {
            try keysInSlot(try slot(arguments, 2), limit: nil)
        } else {
            // GETKEYSINSLOT.
            let limit = try arguments.integer(3)
            guard limit >= 0 else { throw .own("ERR Invalid number of keys") }
            try keysInSlot(try slot(arguments, 2), limit: Int(clamping: limit))
        }
    }

    private func slot(_ arguments: Arguments, _ index: Int) throws(RESPError) -> Slot {
        let number = try arguments.integer(index)
        guard number >= 0, number < Slot.count else { throw .own("ERR Invalid or out of range slot") }
        return Slot(rawValue: UInt16(number))
    }

    /// Replies once the current cluster map is known.
    func answer(_ write: @escaping @Sendable (inout ByteBuffer, ClusterMap, Bool) -> Void) {
        let sequence = expectCustom()
        shared.findMap(on: loop.eventLoop) { map in
            finish(sequence) { output, isRESP3 in write(&output, map, isRESP3) }
        }
    }

    private func listReplicas(of id: String) {
        let sequence = expectCustom()
        shared.findMap(on: loop.eventLoop) { map in
            guard let master = map.masters.first(where: { map.id(of: $0.node.id) == id }) else {
                let isKnown = map.nodes.contains { map.id(of: $0.id) == id }
                let line = isKnown ? "ERR The specified node is not a master" : "ERR Unknown node \(id)"
                return finish(sequence, .failed) { output, _ in output.writeError(line) }
            }
            finish(sequence) { output, _ in output.writeBulks(master.replicas.map { Array(map.line(of: $0).utf8) }) }
        }
    }

    /// Lists the keys in a slot, or counts them if `limit` is nil.
    ///
    /// This scans the slot's whole shard, because keys are not sorted by slot. As for DBSIZE, a node has no keys in
    /// the slots of other masters.
    private func keysInSlot(_ slot: Slot, limit: Int?) throws(RESPError) {
        let sequence = expectCustom()
        shared.findScope { own in
            guard own?.overlaps(Int(slot.rawValue)..<Int(slot.rawValue) + 1) == false else {
                return session.onLoop { scan(slot, limit: limit, sequence) }
            }
            finish(sequence) { output, _ in if limit == nil { output.writeNumber(0) } else { output.writeArrayHead(0) }
            }
        }
    }

    private func scan(_ slot: Slot, limit: Int?, _ sequence: UInt64) {
        let limit = limit.map { min($0, shared.settings.keysMax) }
        var keys: [[UInt8]] = []
        var count: Int64 = 0
        let reader = PageReader(session, sequence, in: .first) { page in
            for row in page.rows where Slot(key: row.key) == slot {
                count += 1
                if keys.count < limit ?? 0 { keys.append(row.key) }
            }
            if page.hasMore, keys.count < limit ?? .max { return true }
            finish(sequence) { [keys, count] output, _ in
                if limit == nil { output.writeNumber(count) } else { output.writeBulks(keys) }
            }
            return false
        }
        reader.read(ScanRequest(limit: 10_000, keysOnly: true, consistency: consistency, slots: SlotSet(slot)))
    }

    fileprivate func setStaleReads(_ isStale: Bool) {
        info.names.withLock { $0.isReadOnly = isStale }
        session.followReadMode()
        replyOK()
    }

    fileprivate func asking(_ arguments: Arguments) throws(RESPError) {
        if let refusal = session.role.refusalOfClusterCommand(arguments) { throw refusal }
        replyOK()
    }
}

extension ByteBuffer {
    /// CLUSTER SLOTS: for each range of slots, the master and then its replicas.
    fileprivate mutating func writeSlots(_ map: ClusterMap, isRESP3: Bool) {
        let rows = map.ledRanges
        writeArrayHead(rows.count)
        for (range, master) in rows {
            let nodes = [master.node] + map.replicas(of: master, holding: range)
            writeArrayHead(2 + nodes.count)
            writeNumber(Int64(range.lowerBound))
            writeNumber(Int64(range.upperBound))
            for node in nodes {
                writeArrayHead(4)
                writeBulk(node.address.host)
                writeNumber(Int64(node.address.port))
                writeBulk(map.id(of: node.id))
                writeMapHead(0, isRESP3: isRESP3)
            }
        }
    }

    /// Writes the reply to CLUSTER SHARDS, which lists each master with its slots and replicas.
    fileprivate mutating func writeShards(_ map: ClusterMap, isRESP3: Bool) {
        writeArrayHead(map.masters.count)
        for master in map.masters {
            writeMapHead(2, isRESP3: isRESP3)
            writeBulk("slots")
            writeArrayHead(2 * master.ranges.count)
            for range in master.ranges {
                writeNumber(Int64(range.lowerBound))
                writeNumber(Int64(range.upperBound))
            }
            writeBulk("nodes")
            writeArrayHead(1 + master.replicas.count)
            for node in [master.node] + master.replicas {
                writeMapHead(7, isRESP3: isRESP3)
                for (name, value) in [
                    ("id", map.id(of: node.id)), ("ip", node.address.host), ("endpoint", node.address.host),
                    ("role", node.id == master.node.id ? "master" : "replica"),
                    ("health", node.isConnected ? "online" : "fail"),
                ] {
                    writeBulk(name)
                    writeBulk(value)
                }
                writeBulk("port")
                writeNumber(Int64(node.address.port))
                writeBulk("replication-offset")
                writeNumber(0)
            }
        }
    }
}
