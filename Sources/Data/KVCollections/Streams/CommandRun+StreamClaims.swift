import KVBase
import KVRequests

// XCLAIM and XAUTOCLAIM.

/// The options of XCLAIM or XAUTOCLAIM.
private struct Claim {
    var idleMin: Int64
    var deliveredAt: Int64
    /// If set, overwrites the entry's delivery count (RETRYCOUNT).
    var deliveries: Int64?
    var isForced = false
    var showsOnlyIDs = false
    var lastID = StreamID.zero
}

extension CommandRun {
    /// XCLAIM.
    func claimEntries() throws {
        let (stream, found) = try streamAndGroup()
        var (group, ids) = (found, [StreamID]())
        var claim = Claim(idleMin: try claimNumber(3, "min-idle-time"), deliveredAt: stream.now)
        for text in arguments.dropFirst(4) {
            guard let id = StreamID(text: text) else { break }
            ids.append(id)
        }
        try readOptions(from: 4 + ids.count, into: &claim, now: stream.now)
        group.lastID = max(group.lastID, claim.lastID)
        try stream.put(group)
        let consumer = try consumer(arguments[2], of: group, in: stream)
        var count = 0
        try replyWithHeader {
            for id in ids {
                let pending = try stream.pending(id, in: group)
                guard let entry = try stream.entry(id) else {
                    if let pending { try stream.acknowledge(pending) }
                    continue
                }
                if try take(entry, pending, of: stream, for: consumer, claim) { count += 1 }
            }
            return [.array(count)]
        }
        try finishClaim(by: consumer, of: stream, count: count)
    }

    private func readOptions(from start: Int, into claim: inout Claim, now: Int64) throws {
        var index = start
        while index < arguments.count {
            if isOption(index, "FORCE") {
                claim.isForced = true
            } else if isOption(index, "JUSTID") {
                claim.showsOnlyIDs = true
            } else if isOption(index, "IDLE", values: 1) {
                index += 1
                claim.deliveredAt = now &- (try claimNumber(index, "IDLE option"))
            } else if isOption(index, "TIME", values: 1) {
                index += 1
                let time = try claimNumber(index, "TIME option")
                claim.deliveredAt = time < 0 ? now : time &+ Int64(millisecondsAhead)
            } else if isOption(index, "RETRYCOUNT", values: 1) {
                index += 1
                let count = try claimNumber(index, "RETRYCOUNT option")
                claim.deliveries = count < 0 ? nil : count
            } else if isOption(index, "LASTID", values: 1) {
                index += 1
                claim.lastID = try streamID(arguments[index])
            } else {
                throw ServiceError.refused("Unrecognized XCLAIM option '\(arguments[index].shown)'")
            }
            index += 1
        }
        // Replace an out-of-range time instead of failing, because the client's clock may be ahead.
        if !(0...now).contains(claim.deliveredAt) { claim.deliveredAt = now }
    }

    /// XAUTOCLAIM.
    func claimIdleEntries() throws {
        let (idleMin, first) = (try claimNumber(3, "min-idle-time"), try bound(4, isStart: true))
        let (wanted, showsOnlyIDs) = try autoclaimOptions()
        let (stream, group) = try streamAndGroup()
        let claim = Claim(idleMin: idleMin, deliveredAt: stream.now, showsOnlyIDs: showsOnlyIDs)
        let consumer = try consumer(arguments[2], of: group, in: stream)
        let attempts = min(10 * wanted, StreamFormat.deliveriesMax)
        let ranks = try stream.ranks(group.pendingPrefix, from: first).prefix(attempts + 1)
        let candidates = try stream.all(ranks, as: PendingEntry.self)
        var (examined, count, deleted) = (0, 0, [StreamID]())
        for pending in candidates.prefix(attempts) {
            guard count + deleted.count < wanted else { break }
            if let entry = try stream.entry(pending.id) {
                guard hasRoom(for: showsOnlyIDs ? nil : entry, after: count) else { break }
                if try take(entry, pending, of: stream, for: consumer, claim) { count += 1 }
            } else {
                try stream.acknowledge(pending)
                deleted.append(pending.id)
            }
            examined += 1
        }
        try finishClaim(by: consumer, of: stream, count: count)
        let claimed = exchange(&result, with: [])
        reply(.array(3))
        try reply(id: candidates.dropFirst(examined).first?.id ?? .zero)
        reply(.array(count))
        result += claimed
        reply(.array(deleted.count))
        for id in deleted { try reply(id: id) }
    }

    private func autoclaimOptions() throws -> (count: Int, showsOnlyIDs: Bool) {
        var (count, showsOnlyIDs, index) = (100, false, 5)
        while index < arguments.count {
            if isOption(index, "COUNT", values: 1) {
                index += 1
                count = arguments[index].integer.map(Int.init) ?? 0
                guard (1...Int.max / 16).contains(count) else { throw ServiceError.refused("COUNT must be > 0") }
            } else if isOption(index, "JUSTID") {
                showsOnlyIDs = true
            } else {
                throw ServiceError.syntax
            }
            index += 1
        }
        return (count, showsOnlyIDs)
    }

    private func claimNumber(_ index: Int, _ name: String) throws -> Int64 {
        guard let number = arguments[index].integer else {
            throw ServiceError.refused("Invalid \(name) argument for \(command.name.uppercased())")
        }
        return number
    }

    /// Assigns an entry to the consumer and adds the entry to the reply, if the command's options allow claiming it.
    private func take(
        _ entry: StreamEntry,
        _ pending: PendingEntry?,
        of stream: StoredStream,
        for consumer: Consumer,
        _ claim: Claim
    ) throws -> Bool {
        guard pending.map({ max(0, stream.now - $0.deliveredAt) >= claim.idleMin }) ?? claim.isForced else {
            return false
        }
        let before = pending?.deliveries ?? 1
        let deliveries = claim.deliveries ?? (claim.showsOnlyIDs ? before : before.incremented)
        try stream.assign(entry.id, to: consumer, at: claim.deliveredAt, deliveries: deliveries, old: pending)
        try claim.showsOnlyIDs ? reply(id: entry.id) : reply(entry: entry)
        return true
    }

    private func finishClaim(by old: Consumer, of stream: StoredStream, count: Int) throws {
        var consumer = old
        consumer.seenAt = stream.now
        if count > 0 { consumer.activeAt = stream.now }
        try stream.put(consumer)
    }
}
