import KVBase
import KVRequests

// XGROUP, XACK and XPENDING.

extension CommandRun {
    /// XGROUP CREATE.
    func createGroup() throws {
        let (createsStream, readCount) = try groupOptions()
        let found = createsStream ? try stream(arguments[0]) : try streamOfGroup()
        guard arguments.count <= 6 else { throw ServiceError.subcommandSyntax(command) }
        let id = arguments[2].matches("$") ? found?.state.lastID ?? .zero : try streamID(arguments[2])
        let stream = try found ?? createStream(arguments[0])
        guard try stream.group(arguments[1]) == nil else {
            throw ServiceError.refused("BUSYGROUP Consumer Group name already exists")
        }
        _ = try stream.addGroup(arguments[1], lastID: id, readCount: readCount)
        notice(.xgroupCreate, arguments[0])
        reply(.ok)
    }

    /// XGROUP SETID.
    func moveGroup() throws {
        let readCount = try groupOptions().readCount
        let stream = try streamOfGroup()
        var group = try namedGroup(of: stream)
        guard arguments.count <= 5 else { throw ServiceError.subcommandSyntax(command) }
        group.lastID = arguments[2].matches("$") ? stream.state.lastID : try streamIDOrExtreme(arguments[2])
        group.readCount = readCount
        try stream.put(group)
        notice(.xgroupSetid, arguments[0])
        reply(.ok)
    }

    /// XGROUP DESTROY.
    func destroyGroup() throws {
        let stream = try streamOfGroup()
        guard let group = try stream.group(arguments[1]) else { return reply(0) }
        try stream.destroy(group)
        notice(.xgroupDestroy, arguments[0])
        reply(1)
    }

    /// XGROUP CREATECONSUMER.
    func createConsumer() throws {
        let stream = try streamOfGroup()
        let group = try namedGroup(of: stream)
        reply(try stream.consumer(arguments[2], of: group) == nil)
        _ = try consumer(arguments[2], of: group, in: stream)
    }

    /// XGROUP DELCONSUMER.
    func destroyConsumer() throws {
        let stream = try streamOfGroup()
        let group = try namedGroup(of: stream)
        guard let consumer = try stream.consumer(arguments[2], of: group) else { return reply(0) }
        reply(try stream.destroy(consumer, of: group))
        notice(.xgroupDelconsumer, arguments[0])
    }

    private func streamOfGroup() throws -> StoredStream {
        guard let stream = try stream(arguments[0]) else {
            throw ServiceError.refused(
                "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM "
                    + "option to create an empty stream automatically."
            )
        }
        return stream
    }

    private func groupOptions() throws -> (createsStream: Bool, readCount: Int64?) {
        var (createsStream, readCount, index) = (false, -1, 3)
        while index < arguments.count {
            if command == .xgroupCreate, isOption(index, "MKSTREAM") {
                createsStream = true
            } else if isOption(index, "ENTRIESREAD", values: 1) {
                index += 1
                readCount = try integer(index)
                guard readCount >= -1 else {
                    throw ServiceError.refused("value for ENTRIESREAD must be positive or -1")
                }
            } else {
                throw ServiceError.subcommandSyntax(command)
            }
            index += 1
        }
        return (createsStream, readCount < 0 ? nil : Int64(readCount))
    }

    /// XACK.
    func acknowledgeEntries() throws {
        guard let stream = try stream(arguments[0]), let group = try stream.group(arguments[1]) else { return reply(0) }
        var count = 0
        for id in try arguments.dropFirst(2).map({ try streamID($0) }) {
            guard let pending = try stream.pending(id, in: group) else { continue }
            try stream.acknowledge(pending)
            count += 1
        }
        reply(count)
    }

    /// XPENDING.
    func listPending() throws {
        guard arguments.count > 2 else { return try summarizePending() }
        guard (5...8).contains(arguments.count) else { throw ServiceError.syntax }
        let index = arguments[2].matches("IDLE") ? 4 : 2
        let idleMin = index > 2 ? Int64(try integer(3)) : 0
        guard index + 2 < arguments.count else { throw ServiceError.syntax }
        let wanted = try integer(index + 2)
        let (first, last) = (try bound(index, isStart: true), try bound(index + 1, isStart: false))
        let (stream, group) = try streamAndGroup()
        let hasConsumer = index + 3 < arguments.count
        let consumer = hasConsumer ? try stream.consumer(arguments[index + 3], of: group) : nil
        guard wanted > 0, hasConsumer == (consumer != nil) else { return reply(.array(0)) }
        var count = 0
        func show(_ pending: PendingEntry) throws -> Bool {
            let idle = max(0, stream.now - pending.deliveredAt)
            guard idle >= idleMin, consumer?.number ?? pending.consumer == pending.consumer else { return true }
            reply(.array(4))
            try reply(id: pending.id)
            try reply(pending.consumerName)
            reply(count: idle)
            reply(count: pending.deliveries)
            count += 1
            return count < wanted
        }
        let ranks = try stream.ranks(group.pendingPrefix, from: first, through: last)
        let owned = try consumer.map { try stream.ranks($0.ownedPrefix, from: first, through: last) }
        try replyWithHeader {
            // Use the consumer's index of pending entries, unless scanning all of the group's pending entries is
            // cheaper. The IDLE option can filter out any number of entries, so with IDLE, assume that the whole index
            // must be read.
            if let owned, !StoredStream.isScanCheaper(idleMin > 0 ? owned : owned.prefix(wanted), ranks) {
                try stream.visit(owned) { (entry: OwnedEntry) in try show(stream.pending(entry)) }
            } else {
                try stream.visit(ranks, show)
            }
            return [.array(count)]
        }
    }

    private func summarizePending() throws {
        let (stream, group) = try streamAndGroup()
        let ranks = try stream.ranks(group.pendingPrefix)
        reply(.array(4))
        reply(ranks.count)
        guard !ranks.isEmpty else {
            for token in [ResultToken.null, .null, .nullArray] { reply(token) }
            return
        }
        for end in [ranks.prefix(1), ranks.suffix(1)] {
            for pending in try stream.all(end, as: PendingEntry.self) { try reply(id: pending.id) }
        }
        let counts = try stream.consumers(of: group).map { ($0.name, try stream.ranks($0.ownedPrefix).count) }
        reply(.array(counts.count { $0.1 > 0 }))
        for (name, count) in counts where count > 0 {
            reply(.array(2))
            try reply(name)
            try reply(Bytes(text: String(count)))
        }
    }
}
