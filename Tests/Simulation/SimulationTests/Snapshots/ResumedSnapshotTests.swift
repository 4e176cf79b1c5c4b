import KVBase
import KVNode
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Clients keep writing during a very slow snapshot transfer, so that the retained log exceeds its limit.
struct ResumedSnapshotTests {
    /// An additional fault during the transfer.
    enum Harm: Sendable, CaseIterable {
        case nothing
        /// The follower's process ends, twice.
        case restarts
        /// The follower's machine loses its power, twice.
        case powerLosses
        /// The disks do not support hard links.
        case refusedLinks
    }

    @Test(arguments: Harm.allCases)
    func `a follower gets a snapshot that takes longer than the log may grow, while clients write`(_ harm: Harm) throws
    {
        let plain = try ScriptedCluster.plain(seed: 13) {
            $0.snapshotLogBytesMax = 160 * 1_024
            $0.tableBytes = 16 * 1_024
        }
        if harm == .refusedLinks { for id in plain.founders { plain.disk(of: id).faults.linkRefusal = .other(95) } }
        let follower = try plain.follower()
        plain.crash(follower, .keepAll)
        let (others, writer) = (plain.runningNodes, BlindWriter(plain))
        for number in 0..<1_200 {
            writer.put("key-\(number)")
            try plain.run(for: .milliseconds(5))
        }
        writer.keepWriting()
        try plain.run(for: .seconds(5))

        // The transfer takes half a minute, in which the log would grow to four times its limit.
        plain.slowTransfers(to: follower, .milliseconds(50))
        plain.start(follower)
        var isLevel = false
        for second in 1...240 where !isLevel {
            try plain.run(for: .seconds(1))
            if second == 5 || second == 16 {
                switch harm {
                case .nothing, .refusedLinks: break
                case .restarts: plain.restart(follower)
                case .powerLosses:
                    plain.crash(follower, .loseAll)
                    plain.start(follower)
                }
            }
            #expect(others.flatMap(\.standingAlarms).filter { $0.alarm == .snapshotGivenUp }.map(\.text) == [])
            let most = others.compactMap(\.appliedIndexes.last).max() ?? .max
            isLevel = try (plain.node(follower).appliedIndexes.last ?? 0) + 50 > most
        }
        #expect(isLevel)
        let measured = others.map(\.measurements)
        // Without further rounds, the run would not test that the log was outgrown.
        #expect(measured.map(\.snapshots.extended).reduce(0, +) > 0)
        #expect(measured.map(\.snapshots.failed).reduce(0, +) == 0)
        let sentBytes = measured.map(\.snapshotBytes.sent).reduce(0, +)
        #expect(measured.map(\.snapshotBytes.reused).reduce(0, +) > sentBytes / 3)

        try plain.run(for: .seconds(2))
        #expect(try plain.node(follower).measurements.snapshotBytes.kept == 0)
        #expect(plain.disk(of: follower).allFiles().filter { $0.contains("/incoming-") } == [])
        writer.isStopped = true
        try plain.run(for: .seconds(3))
        #expect(try plain.node(follower).appliedIndexes == others[0].appliedIndexes)
    }
}

/// Writes to the leader of group 1, and ignores the replies.
// SENDABLE: the simulator runs in one thread.
private final class BlindWriter: ReplySink, @unchecked Sendable {
    private unowned let plain: ScriptedCluster
    private let random: SeededRandomness
    var isStopped = false

    init(_ plain: ScriptedCluster) { (self.plain, random) = (plain, plain.world.randomness.split()) }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {}

    func put(_ key: String) {
        guard let leader = plain.cluster.leader(of: GroupID(1)) else { return }
        plain.send(RequestBatch(writing: key, random.bytes(count: 400), tag: 1), at: leader.id, to: self)
    }

    /// Writes the same keys of one shard, again and again.
    func keepWriting() {
        guard !isStopped else { return }
        put("{hot}\(random.below(20))")
        plain.world.after(20_000_000) { [self] in keepWriting() }
    }
}
