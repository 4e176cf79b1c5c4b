import KVBase
import KVService
import NIOCore

// CLUSTER: the truth about slots, for clients of Redis Cluster.

extension RESPConnection {
    func cluster(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments, of: "cluster") { return }
        if arguments.matches(1, "KEYSLOT") {
            let slot = Slot(key: arguments[2])
            reply { output, _ in output.writeNumber(Int64(slot.rawValue)) }
        } else if arguments.matches(1, "SLOTS") {
            answer { output, map, _ in output.writeSlots(map) }
        } else if arguments.matches(1, "SHARDS") {
            answer { output, map, isRESP3 in output.writeShards(map, isRESP3: isRESP3) }
        } else if arguments.matches(1, "NODES") {
            answer { output, map, isRESP3 in output.writeText(map.nodeLines, isRESP3: isRESP3) }
        } else if arguments.matches(1, "INFO") {
            answer { output, map, isRESP3 in output.writeText(map.information, isRESP3: isRESP3) }
        } else if arguments.matches(1, "MYID") {
            answer { output, map, _ in output.writeBulk(map.id(of: map.status.node)) }
        } else if arguments.matches(1, "LINKS") {
            reply { output, _ in output.writeArrayHead(0) }
        } else if arguments.matches(1, "COUNTKEYSINSLOT") {
            try keysInSlot(try slot(arguments, 2), limit: nil)
        } else {
            // GETKEYSINSLOT.
            let limit = try arguments.integer(3)
            guard limit >= 0 else { throw .line("ERR Invalid number of keys") }
            try keysInSlot(try slot(arguments, 2), limit: Int(clamping: limit))
        }
    }

    /// On a listener for Cluster clients: the same failure as a direction to the node that leads.
    func moved(_ error: ServiceError?) -> ServiceError? {
        guard let error, error.code == .notLeader, let leader = error.leader, let slot = error.slot else { return nil }
        guard let address = shared.address(of: leader) else {
            shared.service.status { [shared] in shared.note($0) }
            return ServiceError(.moving, "the address of node \(leader) is not known yet; retry")
        }
        return ServiceError(.moved, "\(slot) \(address)")
    }

    private func slot(_ arguments: Arguments, _ index: Int) throws(RESPError) -> Slot {
        let number = try arguments.integer(index)
        guard number >= 0, number < Slot.count else { throw .line("ERR Invalid or out of range slot") }
        return Slot(rawValue: UInt16(number))
    }

    private func answer(_ write: @escaping @Sendable (inout ByteBuffer, ClusterMap, Bool) -> Void) {
        let sequence = expectCustom()
        let shared = shared
        service.status { [self] status in
            let map = shared.note(status)
            finish(sequence) { output, isRESP3 in write(&output, map, isRESP3) }
        }
    }

    /// Goes through the keys of the slot's shard, a page at a time: its slots are not kept apart.
    private func keysInSlot(_ slot: Slot, limit: Int?) throws(RESPError) {
        let collector = SlotCollector(connection: self, sequence: expectCustom(.read), slot: slot, limit: limit)
        collector.readPage(from: [])
    }
}

/// Reads the pages for COUNTKEYSINSLOT and GETKEYSINSLOT.
///
/// SENDABLE: one page is under way at a time and its completion starts the next, so no two threads are in here at once.
private final class SlotCollector: @unchecked Sendable {
    private let connection: RESPConnection
    private let sequence: UInt64
    private let slot: Slot
    private let limit: Int?
    private let consistency: Consistency
    private var keys: [[UInt8]] = []
    private var count = 0

    init(connection: RESPConnection, sequence: UInt64, slot: Slot, limit: Int?) {
        self.connection = connection
        self.sequence = sequence
        self.slot = slot
        self.limit = limit.map { min($0, connection.shared.settings.keysMax) }
        consistency = connection.consistency
    }

    func readPage(from start: [UInt8]) {
        let request = ScanRequest(
            start: start,
            limit: 10_000,
            keysOnly: true,
            consistency: consistency,
            slots: SlotSet(slot)
        )
        connection.service.scan(request) { self.take($0, start: start) }
    }

    private func take(_ result: Result<ScanPage, ServiceError>, start: [UInt8]) {
        switch result {
        case .failure(let error):
            connection.finish(sequence, .failed) { output, _ in output.writeError(error.respLine) }
        case .success(let page):
            for row in page.rows where Slot(key: row.key) == slot {
                count += 1
                if keys.count < limit ?? 0 { keys.append(row.key) }
            }
            if page.hasMore, limit.map({ self.keys.count < $0 }) ?? true {
                let next = page.rows.last.map { $0.key + [0] } ?? start
                return connection.loop.eventLoop.execute {
                    // Nobody waits for the rest.
                    guard self.connection.channel?.isActive == true else { return }
                    self.readPage(from: next)
                }
            }
            let (count, keys, wantsKeys) = (count, keys, limit != nil)
            connection.finish(sequence) { output, _ in
                guard wantsKeys else { return output.writeNumber(Int64(count)) }
                output.writeArrayHead(keys.count)
                for key in keys { key.withUnsafeBytes { output.writeBulk($0) } }
            }
        }
    }
}

extension ByteBuffer {
    /// CLUSTER SLOTS: by range of slots the master, then its replicas.
    fileprivate mutating func writeSlots(_ map: ClusterMap) {
        let rows = map.masters.flatMap { master in master.ranges.map { ($0, master) } }
            .sorted { $0.0.lowerBound < $1.0.lowerBound }
        writeArrayHead(rows.count)
        for (range, master) in rows {
            let nodes = [master.node] + master.replicas.filter(\.isConnected)
            writeArrayHead(2 + nodes.count)
            writeNumber(Int64(range.lowerBound))
            writeNumber(Int64(range.upperBound))
            for node in nodes {
                writeArrayHead(4)
                writeBulk(node.address.host)
                writeNumber(Int64(node.address.port))
                writeBulk(map.id(of: node.id))
                writeArrayHead(0)
            }
        }
    }

    /// CLUSTER SHARDS: by master its slots, itself and its replicas.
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
