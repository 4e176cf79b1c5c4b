import KVBase
import Testing

@testable import KVRaft

/// Tests lease reads.
///
/// With 10 ms ticks and an election timeout of 10 ticks, a lease lasts 64 ms.
struct LeaseTests {
    private static let tick: UInt64 = 10_000_000

    private static func settings(_ change: (inout RaftSettings) -> Void = { _ in }) -> RaftSettings {
        TestCluster.settings {
            $0.isLeaseEnabled = true
            $0.leaseNanoseconds = RaftSettings.leaseNanoseconds(ticks: $0.electionTicks, of: tick)
            change(&$0)
        }
    }

    /// A cluster led by replica 1.
    ///
    /// It skips the period after startup during which replicas refuse to vote.
    private func cluster(
        _ count: Int = 3,
        learners: Int = 0,
        _ settings: RaftSettings = settings()
    ) throws -> TestCluster {
        let cluster = try TestCluster(count, learners: learners, settings: settings)
        for host in cluster.hosts { host.core.promiseTicks = 0 }
        try cluster.elect(1)
        return cluster
    }

    /// Runs a round of heartbeats at `now`, dropping the chosen messages.
    private func heartbeat(_ cluster: TestCluster, at now: UInt64, dropping: (Message) -> Bool = { _ in false }) throws
    {
        cluster[1].core.now = now
        cluster[1].core.tick()
        try cluster.settle(dropping: dropping)
    }

    @Test func `a lease is shorter than any promise, though clocks differ by a fifth`() {
        for ticks in [4, 10, 25, 1_000] {
            let lease = Double(RaftSettings.leaseNanoseconds(ticks: ticks, of: Self.tick))
            // Worst case: the leader's clock runs 10 % slow, the follower's runs 10 % fast, and its first tick comes
            // immediately.
            #expect(lease / 0.9 < Double(ticks - 1) * Double(Self.tick) / 1.1)
        }
        #expect(RaftSettings.leaseNanoseconds(ticks: 1, of: Self.tick) == 0)
    }

    @Test func `a quorum's answer gives a lease from when it was asked`() throws {
        let cluster = try cluster()
        #expect(cluster[1].core.leaseIndex(at: 0) == nil)
        try heartbeat(cluster, at: 1_000)
        let lease = cluster[1].core.settings.leaseNanoseconds
        #expect(cluster[1].core.leaseIndex(at: 1_000) == cluster[1].core.commit)
        #expect(cluster[1].core.leaseIndex(at: 999 + lease) == cluster[1].core.commit)
        #expect(cluster[1].core.leaseIndex(at: 1_000 + lease) == nil)
        // A clock that has gone backward is not trusted.
        #expect(cluster[1].core.leaseIndex(at: 999) == nil)
        #expect(cluster[2].core.leaseIndex(at: 1_000) == nil, "a follower has none")
    }

    @Test func `a round that a read began gives a lease, too`() throws {
        let cluster = try cluster()
        cluster[1].core.now = 7_000
        try cluster[1].core.readIndex(context: 1)
        try cluster.settle()
        let lease = cluster[1].core.settings.leaseNanoseconds
        #expect(cluster[1].core.leaseIndex(at: 6_999 + lease) != nil)
        #expect(cluster[1].core.leaseIndex(at: 7_000 + lease) == nil)
    }

    @Test func `a replica that gave its lease up has one again when it leads again, and not the one of before`() throws
    {
        let cluster = try cluster()
        try heartbeat(cluster, at: 1_000)
        for (from, to): (UInt64, UInt64) in [(1, 2), (2, 1)] {
            try cluster[from].core.transferLeadership(to: ReplicaID(to))
            try cluster.settle()
        }
        #expect(cluster[1].core.role == .leader)
        #expect(cluster[1].core.leaseIndex(at: 1_000) == nil)
        try heartbeat(cluster, at: 2_000)
        #expect(cluster[1].core.leaseIndex(at: 2_000) != nil)
    }

    @Test func `a late answer counts from when the round was first sent`() throws {
        let cluster = try cluster()
        try heartbeat(cluster, at: 5_000) { $0.kind == .heartbeatResponse }
        #expect(cluster[1].core.leaseIndex(at: 5_000) == nil, "nobody answered")
        try heartbeat(cluster, at: 40_000_000)
        let lease = cluster[1].core.settings.leaseNanoseconds
        #expect(cluster[1].core.leaseIndex(at: 4_999 + lease) != nil)
        #expect(cluster[1].core.leaseIndex(at: 5_000 + lease) == nil)
        try heartbeat(cluster, at: 50_000_000)
        #expect(cluster[1].core.leaseIndex(at: 49_999_999 + lease) != nil, "the next round has a time of its own")
    }

    @Test func `a minority, learners, and promises that are too short give none`() throws {
        let five = try cluster(5)
        try heartbeat(five, at: 1_000) { $0.kind == .heartbeat && $0.to.rawValue > 2 }
        #expect(five[1].core.leaseIndex(at: 1_000) == nil)

        let learner = try cluster(2, learners: 1)
        try heartbeat(learner, at: 1_000) { $0.kind == .heartbeat && $0.to == ReplicaID(2) }
        #expect(learner[1].core.leaseIndex(at: 1_000) == nil)

        let cluster = try cluster()
        cluster[1].core.now = 1_000
        cluster[1].core.tick()
        try cluster.collect()
        for message in cluster.messages where message.kind == .heartbeat { try cluster.deliver(message) }
        cluster.messages = []
        try cluster.collect()
        for var answer in cluster.messages {
            guard case .heartbeatResponse(var response) = answer.payload else { continue }
            response.leaseNanoseconds -= 1
            answer.payload = .heartbeatResponse(response)
            try cluster.deliver(answer)
        }
        #expect(cluster[1].core.leaseIndex(at: 1_000) == nil, "other settings promise less")
    }

    @Test func `a leader without a commit in its term has none`() throws {
        let cluster = try TestCluster(3, settings: Self.settings())
        for host in cluster.hosts { host.core.promiseTicks = 0 }
        cluster[1].core.campaign()
        try cluster.settle { $0.kind == .append }
        #expect(cluster[1].core.role == .leader)
        try heartbeat(cluster, at: 1_000) { $0.kind == .append }
        #expect(cluster[1].core.leaseIndex(at: 1_000) == nil)
    }

    @Test func `a lone voter needs nobody's word`() throws {
        let cluster = try cluster(1)
        #expect(cluster[1].core.leaseIndex(at: 7) == cluster[1].core.commit)
    }

    @Test func `another configuration ends the lease, and another round gives one again`() throws {
        let cluster = try cluster(3, learners: 1)
        try heartbeat(cluster, at: 1_000)
        try cluster[1].propose(ConfigurationChange(items: [.init(.addVoter, ReplicaID(4))]))
        try cluster.settle()
        #expect(cluster[1].core.configuration.voters.count == 4)
        #expect(cluster[1].core.leaseIndex(at: 1_000) == nil)
        try heartbeat(cluster, at: 2_000)
        #expect(cluster[1].core.leaseIndex(at: 2_000) != nil)
    }

    @Test func `a replica that told another to campaign has no lease in this term any more`() throws {
        let cluster = try cluster()
        try heartbeat(cluster, at: 1_000)
        try cluster[1].core.transferLeadership(to: ReplicaID(2))
        #expect(cluster[1].core.leaseIndex(at: 1_000) == nil)
        // `timeoutNow` is dropped and the transfer times out, but the leader must assume that it may still arrive.
        try cluster.settle { $0.kind == .timeoutNow }
        for round: UInt64 in 1...12 { try heartbeat(cluster, at: 1_000 + round * Self.tick) }
        #expect(cluster[1].core.transferTarget == nil)
        #expect(cluster[1].core.leaseIndex(at: 1_000 + 12 * Self.tick) == nil)
        // If `timeoutNow` does arrive, the followers vote despite their lease promises, and the new leader can get a
        // lease.
        try cluster[1].core.transferLeadership(to: ReplicaID(2))
        try cluster.settle()
        #expect(cluster[2].core.role == .leader)
    }

    @Test func `a follower that promised votes for nobody, whatever term it hears of`() throws {
        let cluster = try cluster()
        try heartbeat(cluster, at: 1_000)
        let host = cluster[2]
        let term = host.core.term
        // The follower learns a higher term from a non-leader, so it has no known leader.
        try host.core.step(Message(.readIndex, from: ReplicaID(3), to: ReplicaID(2), term: term + 1))
        #expect(host.core.leader == nil && host.core.term == term + 1)
        func ask(_ kind: MessageKind, term: Term, isForced: Bool = false) throws -> [Message] {
            try host.run()
            host.outbox = []
            try host.core.step(
                Message(
                    kind,
                    from: ReplicaID(3),
                    to: ReplicaID(2),
                    term: term,
                    logTerm: host.core.log.lastTerm,
                    index: host.core.lastIndex,
                    isForced: isForced
                )
            )
            try host.run()
            return host.outbox
        }
        #expect(try ask(.preVote, term: term + 2).isEmpty)
        #expect(try ask(.vote, term: term + 1).isEmpty, "in its own term")
        #expect(try ask(.vote, term: term + 2).isEmpty)
        host.core.campaign()
        #expect(host.core.role == .follower, "nor does it ask for votes itself")
        for _ in 0..<host.core.settings.electionTicks { host.core.tick() }
        try host.run()
        host.core.electionElapsed = 0
        #expect(try ask(.vote, term: host.core.term + 1).map(\.isRejected) == [false])
    }

    @Test func `a follower that promised votes for whom its leader named`() throws {
        let cluster = try cluster()
        try heartbeat(cluster, at: 1_000)
        try cluster[1].core.transferLeadership(to: ReplicaID(3))
        try cluster.settle()
        #expect(cluster[3].core.role == .leader)
        // The transfer also works without the old leader's vote. A follower must then vote despite its lease promise.
        try heartbeat(cluster, at: 2_000)
        let other = try self.cluster()
        try heartbeat(other, at: 1_000)
        try other[1].core.transferLeadership(to: ReplicaID(3))
        try other.settle { $0.kind == .vote && $0.to == ReplicaID(1) }
        #expect(other[3].core.role == .leader)
    }

    @Test func `a replica that starts keeps what it may have promised`() throws {
        let cluster = try cluster()
        try heartbeat(cluster, at: 1_000)
        try cluster[2].crash(keeping: 0)
        try cluster[2].restart(seed: 9, evicting: 0)
        let host = cluster[2]
        let vote = Message(
            .vote,
            from: ReplicaID(3),
            to: ReplicaID(2),
            term: host.core.term + 1,
            logTerm: host.core.log.lastTerm,
            index: host.core.lastIndex + 5
        )
        try host.core.step(vote)
        try host.run()
        #expect(host.outbox.isEmpty)
        for _ in 0..<host.core.settings.electionTicks { host.core.tick() }
        host.core.electionElapsed = 0
        try host.core.step(vote)
        try host.run()
        #expect(host.outbox.contains { $0.kind == .voteResponse && !$0.isRejected })
    }

    @Test func `without leases nothing is promised and nothing served`() throws {
        let cluster = try TestCluster(3)
        try cluster.elect(1)
        try heartbeat(cluster, at: 1_000)
        #expect(cluster[1].core.leaseIndex(at: 1_000) == nil)
        #expect(cluster[2].core.promiseTicks == 0)
        let alone = try TestCluster(1)
        try alone.elect(1)
        #expect(alone[1].core.commit > 0 && alone[1].core.leaseIndex(at: 0) == nil)
    }
}
