import KVBase
import KVNode
import KVRequests
import KVSimulation

/// Checks that five-second locks last five real seconds before, during and after a clock fault.
package enum WrongClockRun {
    package struct Trouble: Sendable {
        package var nodes = 3
        /// How many seconds the clock is ahead; negative if it is behind.
        package var secondsAhead: Int
        package var victim = Victim.leader
        /// Whether the victim is restarted with the wrong clock.
        package var isRestarted = false

        /// By default, the leader's clock jumps while its node runs.
        package init(secondsAhead: Int) { self.secondsAhead = secondsAhead }
    }

    /// The host whose clock is wrong.
    package enum Victim: Sendable {
        case leader
        case follower
        /// All clocks have the same error for a while, so that the log holds wrong times.
        case all
    }

    package struct Outcome: Sendable {
        /// How long each lock lasted, in milliseconds of true time.
        package var lives: [UInt64] = []
        /// Whether the host with the wrong clock led a group two seconds into the fault.
        package var leads = false
        /// The number of nodes whose alarm named the host during the fault.
        package var named = 0
        package var alarmedInTheEnd = 0
    }

    /// Runs for 15 s with the fault, and 15 s without it.
    package static func run(seed: UInt64, _ trouble: Trouble) throws -> Outcome {
        let calm = CalmCluster(seed: seed) { $0.nodes = trouble.nodes }
        defer { calm.end() }
        try calm.requireReady()
        let (world, cluster) = (calm.world, calm.cluster)
        var outcome = Outcome()
        let locks = LockTaker(world, cluster)
        locks.take()
        world.run(for: .seconds(2))
        let leader = try calm.leader(of: GroupID(1)).host
        let victims: [SimulatedCluster.Host] =
            switch trouble.victim {
            case .leader: [leader]
            case .follower: [try calm.follower().host]
            case .all: cluster.hosts
            }
        turn(victims, by: trouble.secondsAhead, trouble, cluster)
        world.run(for: .seconds(2))
        let name = "node \(victims[0].id)"
        outcome.leads = victims[0].node?.reigns.isEmpty == false
        outcome.named = cluster.live.count { $0.node?.standingAlarms.contains { $0.text.contains(name) } == true }
        locks.take()
        world.run(for: .seconds(13))
        turn(victims, by: -trouble.secondsAhead, trouble, cluster)
        world.run(for: .seconds(2))
        locks.take()
        locks.take(untilMoment: true)
        world.run(for: .seconds(13))
        outcome.alarmedInTheEnd = cluster.live.count { $0.node?.standingAlarms.isEmpty == false }
        outcome.lives = locks.lives
        if let violation = calm.invariants.violation { throw violation }
        return outcome
    }

    /// All three nodes lose power, and only two restart, one of them with a wrong clock.
    ///
    /// One lock is taken before the outage and two after it. `leads` in the result says whether the node with the wrong
    /// clock leads the data group.
    ///
    /// - Throws: `SimulationViolation` if the cluster does not come up, or an invariant does not hold.
    package static func runOutage(seed: UInt64, secondsAhead: Int) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        try calm.requireReady()
        let (world, cluster) = (calm.world, calm.cluster)
        let locks = LockTaker(world, cluster)
        locks.take()
        world.run(for: .milliseconds(500))
        for host in cluster.hosts { cluster.crash(host, .loseAll) }
        turn([cluster.hosts[0]], by: secondsAhead, Trouble(secondsAhead: secondsAhead), cluster)
        for host in cluster.hosts.prefix(2) { cluster.start(host) }
        world.run(for: .seconds(3))
        locks.take()
        locks.take(untilMoment: true)
        world.run(for: .seconds(10))
        if let violation = calm.invariants.violation { throw violation }
        return Outcome(
            lives: locks.lives,
            leads: try calm.leader(of: GroupID(1)).host === cluster.hosts[0],
            alarmedInTheEnd: cluster.live.count {
                $0.node?.standingAlarms.contains { $0.text.contains("clocks") } == true
            }
        )
    }

    /// The kind of clock fault on one of the three nodes.
    package enum Skew: Sendable, CaseIterable {
        /// The host restarts with the wrong time.
        case restart
        /// The clock jumps while the node runs.
        case jump
        /// A time service corrects the wrong clock by running the host's wall and monotonic clocks 8 % faster or
        /// slower.
        case correction
    }

    /// Transfers leadership to and from a node with a wrong clock, each time while a lock is held.
    ///
    /// - Throws: `SimulationViolation` if the cluster does not come up, or an invariant does not hold.
    package static func runHandovers(
        seed: UInt64,
        _ skew: Skew,
        millisecondsAhead: Int64,
        isThirdDown: Bool
    ) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        try calm.requireReady()
        let (world, cluster) = (calm.world, calm.cluster)
        let (victim, other) = (cluster.hosts[Int(seed % 3)], cluster.hosts[Int((seed + 1) % 3)])
        if isThirdDown { cluster.crash(cluster.hosts[Int((seed + 2) % 3)], .loseAll) }
        victim.clock.wallOffsetMilliseconds &+= UInt64(bitPattern: millisecondsAhead)
        if skew == .restart { cluster.restart(victim) }
        world.run(for: .seconds(3))
        var outcome = Outcome()
        outcome.named = cluster.live.count { $0.node?.standingAlarms.contains { $0.alarm == .clockBehind } == true }
        if skew == .correction { victim.clock.rate = millisecondsAhead > 0 ? 0.92 : 1.08 }
        if skew != .restart { world.run(for: .milliseconds(min(abs(millisecondsAhead) * 12, 20_000))) }
        victim.clock.rate = 1
        let locks = LockTaker(world, cluster)
        for next in [other, victim, other] {
            locks.take()
            world.run(for: .milliseconds(700))
            let leader = try calm.leader(of: GroupID(1))
            if leader.host !== next { leader.node.transferLeadership(of: GroupID(1), to: next.id) { _ in } }
            world.run(for: .milliseconds(700))
        }
        world.run(for: .seconds(5))
        outcome.lives = locks.lives
        if let violation = calm.invariants.violation { throw violation }
        return outcome
    }

    private static func turn(
        _ hosts: [SimulatedCluster.Host],
        by seconds: Int,
        _ trouble: Trouble,
        _ cluster: SimulatedCluster
    ) {
        for host in hosts {
            host.clock.wallOffsetMilliseconds &+= UInt64(bitPattern: Int64(seconds) * 1_000)
            if trouble.isRestarted { cluster.restart(host) }
        }
    }
}

/// Takes locks, and checks every 20 ms whether they still exist, at each node in turn.
// SENDABLE: the simulator runs in one thread.
private final class LockTaker: ReplySink, @unchecked Sendable {
    private let world: SimulatedWorld
    private let cluster: SimulatedCluster
    private var taken: [UInt64] = []
    private var ended: [Int: UInt64] = [:]
    private var asked = 0
    /// The expiry times of the locks that were taken with an absolute deadline.
    private var moments: [Int: UInt64] = [:]

    /// How long each lock lasted, in milliseconds; 0 if it never ended.
    var lives: [UInt64] { taken.indices.map { number in ended[number].map { ($0 - taken[number]) / 1_000_000 } ?? 0 } }

    init(_ world: SimulatedWorld, _ cluster: SimulatedCluster) { (self.world, self.cluster) = (world, cluster) }

    /// Takes a five-second lock; with `untilMoment`, the expiry is an absolute time computed from a correct clock.
    func take(untilMoment: Bool = false) {
        let number = taken.count
        taken.append(0)
        let moment = SimulatedClock(world).wallMilliseconds + 5_000
        if untilMoment { moments[number] = moment }
        let expiry = untilMoment ? Expiry.at(milliseconds: moment) : .after(milliseconds: 5_000)
        submit(UInt64(number)) { $0.put($1, $1, tag: UInt64(number), expiry: expiry) }
    }

    private func look(_ number: Int) {
        guard ended[number] == nil else { return }
        submit(1_000 + UInt64(number)) { $0.get($1, tag: 1_000 + UInt64(number)) }
        world.after(20_000_000) { [self] in look(number) }
    }

    private func submit(_ tag: UInt64, _ fill: (inout RequestBatch, UnsafeRawBufferPointer) -> Void) {
        var batch = RequestBatch()
        Array("lock-\(tag % 1_000)".utf8).withUnsafeBytes { fill(&batch, $0) }
        let (live, filled) = (cluster.live, batch)
        guard !live.isEmpty else { return }
        asked += 1
        let host = live[asked % live.count]
        host.home?.execute { host.node?.submit(filled, to: self) }
    }

    func complete(_ tag: UInt64, _ reply: borrowing Reply) {
        let number = Int(tag % 1_000)
        if tag < 1_000 {
            guard reply.outcome == .done else { return }
            taken[number] = world.now
            look(number)
        } else if let moment = moments[number], reply.outcome == .found,
            max(reply.expiresAt, moment) - min(reply.expiresAt, moment) > 1_000
        {
            // The reported expiry differs from the requested one, so count the lock as lost.
            ended[number] = taken[number]
        } else if reply.outcome == .absent, ended[number] == nil {
            ended[number] = world.now
        }
    }
}
