import KVBase
import KVNode
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Five-second locks must last five real seconds before, during and after a clock fault.
struct WrongClockTests {
    /// The acceptable actual duration of a five-second lock, in milliseconds.
    private static let lockLives: ClosedRange<UInt64> = 4_950...5_200

    @Test(arguments: [86_400, -3_600])
    func `a leader whose clock is wrong is named and leads no more, and locks last as long as they are to`(
        secondsAhead: Int
    ) throws {
        for seed: UInt64 in 1...3 {
            let outcome = try turnClock(of: .leader, by: secondsAhead, seed: seed)
            #expect(outcome.lives.allSatisfy(Self.lockLives.contains), "\(outcome)")
            #expect(outcome.named == 3 && !outcome.leads && outcome.alarmedInTheEnd == 0, "\(outcome)")
        }
    }

    @Test(arguments: [86_400, -3_600])
    func `a node that starts with a wrong clock changes nothing for locks`(secondsAhead: Int) throws {
        for victim in [Victim.follower, .leader] {
            let outcome = try turnClock(of: victim, by: secondsAhead, restarts: true, seed: 2)
            #expect(outcome.lives.allSatisfy(Self.lockLives.contains), "\(outcome)")
            #expect(outcome.named == 3 && outcome.alarmedInTheEnd == 0, "\(outcome)")
        }
    }

    @Test func `a node alone goes by its monotonic clock`() throws {
        let outcome = try turnClock(of: .leader, by: 315_360_000, nodes: 1, seed: 3)
        #expect(outcome.lives.allSatisfy(Self.lockLives.contains), "\(outcome)")
    }

    @Test(arguments: [1, 3])
    func `locks last as long as they are to although the log holds times far ahead`(nodes: Int) throws {
        let outcome = try turnClock(of: .all, by: 315_360_000, restarts: true, nodes: nodes, seed: 4)
        // The first lock was taken before the fault.
        #expect(outcome.lives.dropFirst().allSatisfy(Self.lockLives.contains), "\(outcome)")
    }

    private enum Victim { case leader, follower, all }

    private struct Outcome {
        /// How long each lock lasted, in milliseconds of true time.
        var lives: [UInt64] = []
        /// Whether the host with the wrong clock led a group two seconds into the fault.
        var leads = false
        /// The number of nodes whose alarm named the host during the fault.
        var named = 0
        var alarmedInTheEnd = 0
    }

    /// Takes locks while a clock is wrong for 15 s, and while it is right again for 15 s.
    private func turnClock(
        of victim: Victim,
        by secondsAhead: Int,
        restarts: Bool = false,
        nodes: Int = 3,
        seed: UInt64
    ) throws -> Outcome {
        let plain = try ScriptedCluster.plain(seed: seed) { $0.nodes = nodes }
        try plain.requireReady()
        let locks = LockTaker(plain)
        locks.take()
        try plain.run(for: .seconds(2))
        let victims =
            switch victim {
            case .leader: [try plain.leader(of: GroupID(1))]
            case .follower: [try plain.follower()]
            case .all: plain.founders
            }
        func turn(by seconds: Int) throws {
            for id in victims {
                plain.turnClock(of: id, byMilliseconds: Int64(seconds) * 1_000)
                if restarts { plain.restart(id) }
            }
            try plain.run(for: .seconds(2))
        }
        var outcome = Outcome()
        try turn(by: secondsAhead)
        outcome.leads = try !plain.node(victims[0]).reigns.isEmpty
        outcome.named = plain.runningNodes.count {
            $0.standingAlarms.contains { $0.text.contains("node \(victims[0])") }
        }
        locks.take()
        try plain.run(for: .seconds(13))
        try turn(by: -secondsAhead)
        locks.take()
        locks.take(untilMoment: true)
        try plain.run(for: .seconds(13))
        outcome.alarmedInTheEnd = plain.runningNodes.count { !$0.standingAlarms.isEmpty }
        outcome.lives = locks.lives
        return outcome
    }

    @Test(arguments: [3_600, -3_600])
    func `after an outage, one wrong clock of two changes nothing for locks`(secondsAhead: Int) throws {
        var leaders: Set<NodeID> = []
        for seed: UInt64 in 1...6 {
            let plain = try ScriptedCluster.plain(seed: seed)
            try plain.requireReady()
            let locks = LockTaker(plain)
            locks.take()
            try plain.run(for: .milliseconds(500))
            for id in plain.founders { plain.crash(id, .loseAll) }
            plain.turnClock(of: NodeID(1), byMilliseconds: Int64(secondsAhead) * 1_000)
            for id in plain.founders.prefix(2) { plain.start(id) }
            try plain.run(for: .seconds(3))
            locks.take()
            locks.take(untilMoment: true)
            try plain.run(for: .seconds(10))
            let alarmed = plain.runningNodes.count { $0.standingAlarms.contains { $0.text.contains("clocks") } }
            #expect(locks.lives.allSatisfy(Self.lockLives.contains) && alarmed == 2, "seed \(seed): \(locks.lives)")
            leaders.insert(try plain.leader(of: GroupID(1)))
        }
        #expect(leaders == [NodeID(1), NodeID(2)], "both the wrong and the right clock must lead in some seed")
    }

    /// The kind of clock fault on one of the three nodes.
    enum Skew: Sendable, CaseIterable {
        /// The host restarts with the wrong time.
        case restart
        /// The clock jumps while the node runs.
        case jump
        /// A time service corrects the wrong clock by running the host's wall and monotonic clocks 8 % faster or
        /// slower.
        case correction
    }

    @Test(arguments: Skew.allCases, [300, -700, 1_000, -3_000, 8_000, 60_000] as [Int64])
    func `one wrong clock changes the life of a lock by at most 2 percent and 50 ms`(skew: Skew, ahead: Int64) throws {
        for (isThirdDown, alarms) in [(false, 3), (true, 2)] {
            let seed = ahead.magnitude / 100
            let plain = try ScriptedCluster.plain(seed: seed)
            try plain.requireReady()
            let (victim, other, third) = (NodeID(seed % 3 + 1), NodeID((seed + 1) % 3 + 1), NodeID((seed + 2) % 3 + 1))
            if isThirdDown { plain.crash(third, .loseAll) }
            plain.turnClock(of: victim, byMilliseconds: ahead)
            if skew == .restart { plain.restart(victim) }
            try plain.run(for: .seconds(3))
            let alarmed = plain.runningNodes.count { $0.standingAlarms.contains { $0.alarm == .clockBehind } }
            #expect(alarmed == (ahead.magnitude >= 1_000 ? alarms : 0))

            let clock = plain.cluster.host(victim).clock
            if skew == .correction { clock.rate = ahead > 0 ? 0.92 : 1.08 }
            if skew != .restart { try plain.run(for: .milliseconds(min(abs(ahead) * 12, 20_000))) }
            clock.rate = 1
            // Leadership goes to and from the wrong clock, each time while a lock is held.
            let locks = LockTaker(plain)
            for next in [other, victim, other] {
                locks.take()
                try plain.run(for: .milliseconds(700))
                let leader = try plain.leader(of: GroupID(1))
                if leader != next { try plain.node(leader).transferLeadership(of: GroupID(1), to: next) { _ in } }
                try plain.run(for: .milliseconds(700))
            }
            try plain.run(for: .seconds(5))
            #expect(locks.lives.allSatisfy { $0 >= 4_850 && $0 <= 5_150 }, "\(locks.lives)")
        }
    }
}

extension ScriptedCluster {
    fileprivate func turnClock(of id: NodeID, byMilliseconds milliseconds: Int64) {
        cluster.host(id).clock.wallOffsetMilliseconds &+= UInt64(bitPattern: milliseconds)
    }
}
