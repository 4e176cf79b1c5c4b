import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
import KVRequests
import KVService

/// Counts the elements of a blocked client's keys, with the guarantees of linearizable reads.
///
/// An idle worker may name hundreds of empty queues, and a routed read for each would be expensive. An empty queue has
/// no row, so after one read barrier, a lookup in the local replica is enough. A stream keeps its row, but it has
/// nothing new if its version is the same as at the last read that found nothing. Only the remaining keys are read.
///
/// SENDABLE: touched on the home scheduler only.
final class ElementCounter: @unchecked Sendable {
    typealias Completion = @Sendable ([Result<Int, ServiceError>]) -> Void

    /// SENDABLE: touched on the home scheduler only.
    private final class Query: @unchecked Sendable {
        let sources: [BlockingRequest.Source]
        let slots: [Slot]
        let isOfStreams: Bool
        let completion: Completion
        var isEmpty: [Bool]
        var barriersLeft = 0

        init(_ sources: [BlockingRequest.Source], isOfStreams: Bool, _ completion: @escaping Completion) {
            (self.sources, self.isOfStreams, self.completion) = (sources, isOfStreams, completion)
            slots = sources.map { Slot(key: $0.key) }
            isEmpty = Array(repeating: false, count: sources.count)
        }
    }

    /// The keys of a query that belong to one group.
    private typealias Part = (query: Query, positions: [Int])

    /// A group's barrier in progress.
    private struct Barrier {
        let number: UInt64
        let timer: any ScheduledJob
        let parts: [Part]
        /// The parts that arrived after the barrier began, and therefore need the next one.
        var later: [Part] = []
    }

    /// Fewer keys are simply read, because a barrier delays the reads by a round of heartbeats.
    private static let keysMin = 8
    /// If the local replica is further behind, the keys are read at the leader.
    ///
    /// A node that is merely busy must not reach this limit, because the reads would make it busier.
    private static let patienceNanoseconds: UInt64 = 1_000_000_000
    private static let idleStreamsMax = 16_384
    private static let idleProbeBytesMax = 256

    private let router: Router
    private var barriers: [GroupID: Barrier] = [:]
    private var lastNumber: UInt64 = 0
    /// The version of the stream at which a probe last found nothing, by probe; 0 if the stream was absent.
    private var idleStreams: [[UInt8]: UInt64] = [:]

    init(_ router: Router) { self.router = router }

    /// Calls `completion` on the home scheduler, with one count for each source.
    func count(_ sources: [BlockingRequest.Source], completion: @escaping Completion) {
        assert(router.core.home.isCurrentOrIdle)
        // All sources of a command have the same kind of probe.
        guard sources.count >= Self.keysMin, let command = CollectionCommand(ofProbe: sources[0].probe),
            command == .llen || command == .zcard || command == .xready
        else { return read(sources.map(\.probe), .linearizable, completion: completion) }
        let (query, map) = (Query(sources, isOfStreams: command == .xready, completion), router.core.cluster.shardMap)
        let parts = Dictionary(grouping: sources.indices) { map.locate(query.slots[$0]).group }
            .filter { readableReplica(of: $0.key) != nil }
        guard !parts.isEmpty else { return readRest(of: query) }
        query.barriersLeft = parts.count
        for (group, positions) in parts.ordered(by: { $0.key < $1.key }) {
            if barriers[group] == nil {
                beginBarrier(in: group, for: [(query, positions)])
            } else {
                barriers[group]?.later.append((query, positions))
            }
        }
    }

    /// Routes probes as ordinary reads, and calls `completion` on the home scheduler.
    func read(_ probes: [[UInt8]], _ consistency: Consistency, completion: @escaping Completion) {
        assert(router.core.home.isCurrentOrIdle)
        read(probes, consistency, notesIdleStreams: false, completion: completion)
    }

    private func read(
        _ probes: [[UInt8]],
        _ consistency: Consistency,
        notesIdleStreams: Bool,
        completion: @escaping Completion
    ) {
        guard let batch = RequestBatch(waiting: probes, consistency) else {
            return completion(probes.map { _ in .failure(.malformedWait) })
        }
        let sink = GatheringSink(count: probes.count) { [self, home = router.core.home] results in
            let counts = results.map { $0.map { Int(clamping: (try? CollectionResult($0))?.integer ?? 0) } }
            home.perform { [self] in
                for position in probes.indices where notesIdleStreams && (try? counts[position].get()) == 0 {
                    if let reply = try? results[position].get() { noteIdle(probes[position], at: reply.version) }
                }
                completion(counts)
            }
        }
        router.submit(batch, to: sink)
    }

    private func noteIdle(_ probe: [UInt8], at version: UInt64) {
        guard probe.count <= Self.idleProbeBytesMax else { return }
        if idleStreams.count == Self.idleStreamsMax { idleStreams = [:] }
        idleStreams[probe] = version
    }

    private func readableReplica(of id: GroupID) -> GroupReplica? {
        router.core.groups[id].flatMap { router.core.cluster.mayRead($0) ? $0 : nil }
    }

    private func beginBarrier(in id: GroupID, for parts: [Part]) {
        lastNumber += 1
        let (number, home) = (lastNumber, router.core.home)
        let timer = home.schedule(afterNanoseconds: Self.patienceNanoseconds) { [weak self] in
            self?.endBarrier(number, in: id, passedBy: nil)
        }
        barriers[id] = Barrier(number: number, timer: timer, parts: parts)
        guard let group = router.core.groups[id] else { return }
        group.barrier { [weak self, weak group] error in
            // Defer the work, because the replica cannot begin a barrier while it completes one.
            home.execute { [weak self, weak group] in
                self?.endBarrier(number, in: id, passedBy: error == nil ? group : nil)
            }
        }
    }

    private func endBarrier(_ number: UInt64, in id: GroupID, passedBy group: GroupReplica?) {
        guard barriers[id]?.number == number, let barrier = barriers.removeValue(forKey: id) else { return }
        barrier.timer.cancel()
        if !barrier.later.isEmpty { beginBarrier(in: id, for: barrier.later) }
        for part in barrier.parts {
            if let group, group === readableReplica(of: id) { findEmptyKeys(of: part, in: id) }
            part.query.barriersLeft -= 1
            if part.query.barriersLeft == 0 { readRest(of: part.query) }
        }
    }

    private func findEmptyKeys(of part: Part, in id: GroupID) {
        guard let shards = router.core.groups.shardMachine(of: id) else { return }
        let (query, map) = (part.query, router.core.cluster.shardMap)
        for position in part.positions {
            let slot = query.slots[position]
            let (shard, owner, epoch) = map.locate(slot)
            let source = query.sources[position]
            guard owner == id,
                let version = source.key.withUnsafeBytes({ shards.version(of: $0, in: slot, of: shard, epoch) })
            else { continue }
            // An absent stream must be read once too, because it is an error for a consumer group.
            query.isEmpty[position] = query.isOfStreams ? idleStreams[source.probe] == version : version == 0
        }
    }

    private func readRest(of query: Query) {
        let positions = query.sources.indices.filter { !query.isEmpty[$0] }
        let finish: Completion = { found in
            var counts = [Result<Int, ServiceError>](repeating: .success(0), count: query.sources.count)
            for (position, count) in zip(positions, found) { counts[position] = count }
            query.completion(counts)
        }
        guard !positions.isEmpty else { return finish([]) }
        let probes = positions.map { query.sources[$0].probe }
        read(probes, .linearizable, notesIdleStreams: query.isOfStreams, completion: finish)
    }
}
