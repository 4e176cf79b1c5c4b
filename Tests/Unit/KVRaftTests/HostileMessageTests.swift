import KVBase
import Testing

@testable import KVRaft

/// Checks that no message from a peer can cause a trap.
///
/// A trap ends the test process, so these tests need few assertions.
struct HostileMessageTests {
    @Test func `what no correct peer sends is refused`() throws {
        let cluster = try TestCluster(3)
        try cluster.elect(1)
        let entry = Entry(index: 5, term: 1, kind: .commands, time: 0, checksum: 0, payload: [])
        var late = entry
        late.term = 9
        let refused: [Message] = [
            Message(.heartbeat, from: ReplicaID(2), to: ReplicaID(1), term: 1),
            Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: .max),
            Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: 2, index: .max),
            Message(.appendResponse, from: ReplicaID(2), to: ReplicaID(1), term: 1, index: 1_000),
            Message(.append, from: ReplicaID(2), to: ReplicaID(3), term: 1),
            Message(.append, from: ReplicaID(0), to: ReplicaID(1), term: 1),
            Message(.append, from: ReplicaID(1), to: ReplicaID(1), term: 1),
            Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: 0),
            Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: 2, logTerm: 1, index: 3, entries: [entry]),
            Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: 2, logTerm: 1, index: 4, entries: [late]),
            Message(.append, from: ReplicaID(2), to: ReplicaID(1), term: 2, logTerm: 3, index: 4),
        ]
        for message in refused {
            #expect(throws: RaftError.self) { try cluster[1].core.step(message) }
            cluster[1].core.checkInvariants()
        }
        #expect(cluster[1].core.role == .leader)
        #expect(throws: RaftError.unknownPeer(ReplicaID(8))) {
            try cluster[1].core.step(Message(.appendResponse, from: ReplicaID(8), to: ReplicaID(1), term: 1, index: 1))
        }
    }

    @Test func `an append that is another's, or whose terms descend, is refused by a follower`() throws {
        func entry(_ index: LogIndex, _ term: Term) -> Entry {
            Entry(index: index, term: term, kind: .commands, time: 0, checksum: 0, payload: [])
        }
        func append(to number: UInt64, logTerm: Term = 1, index: LogIndex = 1, _ entries: [Entry] = []) -> Message {
            Message(
                .append,
                from: ReplicaID(1),
                to: ReplicaID(number),
                term: 3,
                logTerm: logTerm,
                index: index,
                entries: entries
            )
        }
        let cluster = try TestCluster(3)
        try cluster.elect(1)
        for message in [
            append(to: 3), append(to: 2, [entry(2, 3), entry(3, 2)]), append(to: 2, logTerm: 2, [entry(2, 1)]),
            append(to: 2, [entry(2, 4)]), append(to: 2, [entry(2, 3), entry(4, 3)]),
            append(to: 2, index: RaftCore.numberMax),
            Message(.heartbeat, from: ReplicaID(1), to: ReplicaID(2), term: RaftCore.numberMax),
            Message(.heartbeat, from: ReplicaID(0), to: ReplicaID(2), term: 3),
        ] {
            #expect(throws: RaftError.self) { try cluster[2].core.step(message) }
            cluster[2].core.checkInvariants()
        }
        #expect(cluster[2].core.term == 1 && cluster[2].core.lastIndex == 1)
    }

    @Test func `entries that contradict what is committed are refused`() throws {
        let cluster = try TestCluster(3)
        try cluster.elect(1)
        try cluster[1].propose("x")
        try cluster.settle()
        let other = Entry(index: 2, term: 2, kind: .commands, time: 0, checksum: 0, payload: [])
        let before = cluster[2].core.lastIndex
        // The new leader has lost a committed entry. Accepting its appends would overwrite the last copy of that entry.
        for (index, logTerm, entries): (LogIndex, Term, [Entry]) in [(1, 1, [other]), (2, 2, [])] {
            #expect(throws: RaftError.committedElsewise(2)) {
                try cluster[2].core.step(
                    Message(
                        .append,
                        from: ReplicaID(3),
                        to: ReplicaID(2),
                        term: 2,
                        logTerm: logTerm,
                        index: index,
                        entries: entries
                    )
                )
            }
            try cluster[2].run()
            #expect(!cluster[2].outbox.contains { $0.kind == .appendResponse && $0.to == ReplicaID(3) })
        }
        #expect(cluster[2].core.lastIndex == before)
        #expect(cluster[2].core.term(at: 2) == 1)
    }

    @Test func `a leader that counts on entries this replica lost is told apart`() throws {
        let cluster = try TestCluster(3)
        try cluster.elect(1)
        #expect(throws: RaftError.logLost(last: 1, needed: 50)) {
            try cluster[2].core.step(Message(.heartbeat, from: ReplicaID(1), to: ReplicaID(2), term: 1, commit: 50))
        }
    }

    @Test
    func
        `a replica that lost what it acknowledged hears of it with the first probe, though nothing of that is committed`()
        throws
    {
        let cluster = try TestCluster(5)
        try cluster.elect(1)
        let old = cluster[2].core.lastIndex
        try cluster[1].propose("x")
        // Only replica 2 receives the entry, which is not enough to commit it.
        try cluster.settle { $0.kind == .append && $0.to != ReplicaID(2) }
        let acknowledged = try #require(cluster[1].core.progress.first { $0.replica == ReplicaID(2) }).match
        #expect(acknowledged == old + 1 && cluster[1].core.commit == old)
        // Replica 2 disconnects, and comes back without the entry.
        cluster[1].core.reportUnreachable(ReplicaID(2))
        cluster[1].core.tick()
        try cluster.collect()
        for message in cluster.messages where message.to == ReplicaID(2) && message.kind == .heartbeat {
            try cluster.deliver(message)
        }
        cluster.messages = []
        try cluster.collect()
        for message in cluster.messages where message.kind == .heartbeatResponse { try cluster.deliver(message) }
        cluster.messages = []
        try cluster.collect()
        let probe = try #require(cluster.messages.first { $0.kind == .append && $0.to == ReplicaID(2) })
        #expect(probe.rejectHint == acknowledged)
        cluster[2].core.log.truncateSuffix(from: old + 1)
        #expect(throws: RaftError.logLost(last: old, needed: acknowledged)) { try cluster[2].core.step(probe) }
    }

    @Test(arguments: UInt64(1)...20) func `random messages of any kind, from anyone, never trap`(_ seed: UInt64) throws
    {
        var generator = TestGenerator(seed: seed)
        let cluster = try TestCluster(3, learners: 1)
        try cluster.elect(1)
        func number() -> UInt64 {
            switch Int.random(in: 0..<8, using: &generator) {
            case 0: .max
            case 1: .max / 2
            case 2: UInt64.random(in: 0...(.max), using: &generator)
            default: UInt64.random(in: 0...6, using: &generator)
            }
        }
        for _ in 0..<1_500 {
            let host = cluster.hosts[Int.random(in: 0..<4, using: &generator)]
            let kind = MessageKind.allCases[Int.random(in: 0..<MessageKind.allCases.count, using: &generator)]
            var index = number()
            let start = index
            let term = generator.oneIn(3) ? number() : host.core.term
            var entries: [Entry] = []
            for _ in 0..<Int.random(in: 0...2, using: &generator) {
                index = generator.oneIn(10) ? number() : index &+ 1
                entries.append(
                    Entry(
                        index: index,
                        term: generator.oneIn(5) ? number() : term,
                        kind: .commands,
                        time: number(),
                        checksum: 0,
                        payload: []
                    )
                )
            }
            let configuration = generator.oneIn(2) ? host.core.configuration.encoded : [1, 0, 1, 9]
            let message = Message(
                kind,
                from: ReplicaID(UInt64.random(in: 0...6, using: &generator)),
                to: generator.oneIn(20) ? ReplicaID(number()) : host.replica,
                term: term,
                logTerm: number(),
                index: start,
                commit: number(),
                isRejected: generator.oneIn(2),
                isForced: generator.oneIn(2),
                rejectHint: number(),
                context: number(),
                entries: entries,
                configuration: configuration
            )
            // Errors are fine; the test looks only for traps.
            try? host.core.step(message)
            host.core.checkInvariants()
            if generator.oneIn(4) { host.core.tick() }
            host.arrived = [:]
            host.core.takeEffects(into: &host.effects)
            if host.effects.snapshotToInstall != nil {
                if generator.oneIn(2) { host.core.snapshotInstalled() } else { host.core.snapshotRefused() }
            }
            host.core.persisted(ticket: host.effects.ticket)
            for request in host.effects.entriesNeeded { try host.core.supplyEntries([], for: request) }
            if let last = host.effects.entriesToApply.last { host.core.applied(through: last.index) }
            host.core.checkInvariants()
        }
    }
}
