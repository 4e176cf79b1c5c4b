import Foundation
import KVBase
import KVNode
import KVRequests
import KVService
import KVSimulation
import Synchronization
import Testing

@testable import KVClusterSimulation

struct FullDiskTests {
    struct Trouble: OptionSet, Sendable {
        let rawValue: Int

        /// Every node is killed and started again while its disk is full.
        static let restarts = Trouble(rawValue: 1)
        /// The disk is copy-on-write, like btrfs, so even overwriting needs free space.
        static let copiesOnWrite = Trouble(rawValue: 2)
        /// Another program fills the remaining disk space.
        static let otherProgram = Trouble(rawValue: 4)
        /// Whole shards are cleared, instead of deleting key by key.
        static let clears = Trouble(rawValue: 8)
    }

    @Test(
        arguments: [
            (1, []), (1, .copiesOnWrite), (1, [.otherProgram, .restarts]), (3, .restarts),
            (3, [.clears, .otherProgram]),
        ] as [(Int, Trouble)]
    )
    func `full disks take deletions, which make room for writes, as often as they fill up`(
        _ nodes: Int,
        _ trouble: Trouble
    ) throws {
        let plain = try ScriptedCluster.plain(seed: 14) { ($0.nodes, $0.diskBytes) = (nodes, 3 << 20) }
        try plain.requireReady()
        let disks = plain.founders.map(plain.disk)
        for disk in disks { disk.faults.copiesOnWrite = trouble.contains(.copiesOnWrite) }
        let client = FillingClient(plain)
        for round in 0..<2 {
            #expect(try client.fill(prefix: "key-\(round)-") > 100)
            if trouble.contains(.otherProgram) {
                // Wait for the disk reserve to refill after the flushes. On such a small disk, the refill noticeably
                // changes the used space.
                try plain.run(for: .seconds(3))
                for disk in disks { disk.faults.capacityBytes = disk.usedBytes }
            }
            if trouble.contains(.restarts) {
                for id in plain.founders {
                    plain.crash(id, .keepAll)
                    plain.start(id)
                }
                try plain.run(for: .seconds(5))
            }

            let errors = try trouble.contains(.clears) ? client.clearAll() : client.deleteHalf()
            #expect(errors.count > 3 && errors.allSatisfy { $0 == nil }, "round \(round)")
            var hasResumed = false
            for second in 0..<30 where !hasResumed {
                try plain.run(for: .seconds(1))
                hasResumed = try client.put("after", [UInt8(second)]) == nil
            }
            #expect(hasResumed, "round \(round)")
            #expect(try client.keysWithWrongValues() == [])
            #expect(plain.founders.compactMap(plain.refusal) == [])
            #expect(plain.runningNodes.flatMap { $0.stops.map(\.reason) } == [])
        }
    }

    @Test func `an element that its client never got returns to the queue once the disk has room`() throws {
        let plain = try ScriptedCluster.plain(seed: 14) { ($0.nodes, $0.diskBytes) = (1, 3 << 20) }
        try plain.requireReady()
        let (id, queue) = (plain.founders[0], JobQueue("{q}"))
        let popped = Mutex<OwnedReply?>(nil)
        func pop(as client: UInt64) throws -> BlockingRequest {
            let claim = ClaimStamp(client: client, sequence: 0)
            let request = BlockingRequest(claim: claim, sources: [queue.source()], timeoutMilliseconds: 100)
            try plain.node(id).block(request) { result in popped.withLock { $0 = try? result.get() } }
            try plain.run(for: .seconds(1))
            return request
        }
        _ = try plain.submit(queue.push([1, 2]), at: id)[0].get()
        let client = FillingClient(plain)
        _ = try client.fill(prefix: "key-")
        let request = try pop(as: 1)
        let reply = popped.withLock { $0 }
        let elements = reply.flatMap { UndeliveredElements($0, of: request) }
        #expect(try client.put("probe", [1]) == .diskFull)
        try plain.node(id).putBack(try #require(elements))
        try plain.run(for: .seconds(5))

        plain.disk(of: id).faults.capacityBytes = nil
        try plain.run(for: .seconds(30))
        _ = try pop(as: 2)
        #expect(popped.withLock { $0?.elements } == [1])
    }
}

/// Sends one request at a time, to each running node in turn, and remembers its acknowledged writes.
// SENDABLE: the simulator runs in one thread.
final class FillingClient: ReplySink, @unchecked Sendable {
    private typealias Answer = (error: ServiceError.Code?, value: Data?)

    private unowned let plain: ScriptedCluster
    private let random = SeededRandomness(seed: 1)
    /// `Data` compares quickly even in code that is not optimized.
    private var kept: [String: Data] = [:]
    private var tag: UInt64 = 0
    private var answer: Answer?

    init(_ plain: ScriptedCluster) { self.plain = plain }

    /// Writes until a write is refused, and then keeps trying for twenty seconds, as real clients would.
    ///
    /// Returns the number of writes that succeeded before the first refusal.
    func fill(prefix: String) throws -> Int {
        var (storedCount, end) = (0, UInt64.max)
        for number in 1...20_000 {
            guard plain.world.now < end else { break }
            let (key, value) = (prefix + "\(number)", random.bytes(count: 1_500))
            if let error = try put(key, value) {
                if error == .diskFull { end = min(end, plain.world.now + 20_000_000_000) }
                try plain.run(for: .milliseconds(100))
            } else {
                kept[key] = Data(value)
                if end == .max { storedCount += 1 }
            }
        }
        return storedCount
    }

    /// Deletes every second key, and returns the error of each deletion.
    func deleteHalf() throws -> [ServiceError.Code?] {
        try kept.keys.sorted().enumerated().filter { $0.offset % 2 == 0 }.map { _, key in
            kept[key] = nil
            return try ask { tag in
                var batch = RequestBatch()
                KeyCommand.delete(key).append(to: &batch, tag: tag)
                return batch
            }.error
        }
    }

    /// Clears the four shards, and returns the error of each request.
    func clearAll() throws -> [ServiceError.Code?] {
        kept = [:]
        return try (0..<4 as Range<UInt16>).map { shard in
            try ask { tag in
                var batch = RequestBatch()
                // A clear request names one slot, but empties that slot's whole shard.
                batch.clear(Slot(rawValue: shard * 4_096), tag: tag)
                return batch
            }.error
        }
    }

    func keysWithWrongValues() throws -> [String] {
        try kept.keys.filter { key in try ask { RequestBatch(reading: key, tag: $0) }.value != kept[key] }
    }

    func put(_ key: String, _ value: [UInt8]) throws -> ServiceError.Code? {
        try ask { RequestBatch(writing: key, value, tag: $0) }.error
    }

    private func ask(_ request: (_ tag: UInt64) -> RequestBatch) throws -> Answer {
        tag += 1
        answer = nil
        let running = plain.running
        guard !running.isEmpty else { return (.unavailable, nil) }
        plain.send(request(tag), at: running[Int(tag) % running.count], to: self)
        try plain.run(for: .seconds(20), inStepsOf: .microseconds(500)) { answer != nil }
        return answer ?? (.timeout, nil)
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        guard tag == self.tag else { return }
        answer = (reply.outcome == .failed ? reply.error?.code ?? .unavailable : nil, reply.value.map { Data($0) })
    }
}
