import KVBase
import KVService
import Testing

@testable import KVOperations

private let patience: UInt64 = 800_000_000

/// Three sentinels that decide and exchange notices every 100 ms.
private struct Sentinels {
    var choices = (1...3).map { MasterChoice(own: NodeID($0), patienceNanoseconds: patience) }
    var availability = [Availability](repeating: .ready, count: 3)
    var members = (1...3).map { NodeID($0) }
    var leader: UInt64?
    /// A node that exchanges no notices and knows no leader.
    var isolated: Int?
    /// A node that does not run.
    var frozen: Int?
    private var now: UInt64 = 0

    init(leader: UInt64) {
        self.leader = leader
        run(milliseconds: 300)
    }

    var masters: [UInt64?] { choices.map { $0.master?.rawValue } }
    var switchCounts: [UInt64] { choices.map(\.switchCount) }

    mutating func run(milliseconds: Int) {
        for _ in 0..<milliseconds / 100 {
            now += 100_000_000
            for id in 1...3 where id != frozen { step(id) }
        }
    }

    private mutating func step(_ id: Int) {
        let known = id == isolated ? nil : leader.map { NodeID($0) }
        choices[id - 1].decide(members: members, leader: known, ownAvailability: availability[id - 1], now: now)
        let notice = SentinelNotice(availability: availability[id - 1], master: choices[id - 1].master)
        for other in 1...3 where other != id && other != isolated && id != isolated && other != frozen {
            choices[other - 1].hear(notice, from: NodeID(UInt64(id)), now: now)
        }
    }
}

@Suite struct `the master that sentinels name` {
    @Test func `all name the leader`() {
        let sentinels = Sentinels(leader: 2)
        #expect(sentinels.masters == [2, 2, 2])
        #expect(sentinels.switchCounts == [0, 0, 0])
    }

    @Test func `a dead master is replaced once, by the winner of the election`() {
        var sentinels = Sentinels(leader: 2)
        (sentinels.frozen, sentinels.leader) = (2, nil)
        for index in [0, 2] { sentinels.choices[index].forget(NodeID(2)) }
        sentinels.run(milliseconds: 300)
        #expect(sentinels.masters[0] == nil && sentinels.choices[0].isChoosing)
        sentinels.leader = 3
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters[0] == 3 && sentinels.masters[2] == 3 && !sentinels.choices[0].isChoosing)
        sentinels.run(milliseconds: 5_000)
        #expect(sentinels.switchCounts == [1, 0, 1])
    }

    @Test func `a hung master is replaced after the patience, and follows the others when it wakes`() {
        var sentinels = Sentinels(leader: 1)
        (sentinels.frozen, sentinels.leader) = (1, 3)
        sentinels.run(milliseconds: 700)
        #expect(sentinels.masters == [1, 1, 1])
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [1, 3, 3])
        sentinels.frozen = nil
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [nil, 3, 3])
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [3, 3, 3])
    }

    @Test(arguments: [1, 2]) func `a sentinel that is cut off never answers with its own node`(_ id: Int) {
        var sentinels = Sentinels(leader: 1)
        (sentinels.isolated, sentinels.leader) = (id, id == 1 ? 3 : 1)
        for tick in 0..<50 {
            sentinels.availability[id - 1] = tick < 12 ? .unsure : .down
            sentinels.run(milliseconds: 100)
            #expect(sentinels.masters[id - 1] != UInt64(id) || sentinels.choices[id - 1].isChoosing)
        }
        #expect(sentinels.masters == (id == 1 ? [nil, 3, 3] : [1, nil, 1]))
        #expect(!sentinels.choices[id - 1].isChoosing)
    }

    @Test func `a drained leader is replaced without a wait`() {
        var sentinels = Sentinels(leader: 1)
        sentinels.availability[0] = .drained
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [2, 2, 2])
    }

    @Test func `a leader that is not ready is passed over after the time of an election`() {
        var sentinels = Sentinels(leader: 1)
        sentinels.availability[0] = .down
        sentinels.run(milliseconds: 500)
        #expect(sentinels.masters == [nil, nil, nil])
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [2, 2, 2])
    }

    @Test func `a node that has left the cluster is replaced, although it is still heard`() {
        var sentinels = Sentinels(leader: 1)
        sentinels.members.removeFirst()
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [2, 2, 2])
    }

    @Test func `the master follows a leader that stays, but not one that keeps changing`() {
        var sentinels = Sentinels(leader: 1)
        for round in 0..<10 {
            sentinels.leader = round % 2 == 0 ? 3 : 2
            sentinels.run(milliseconds: 1_500)
        }
        #expect(sentinels.masters == [1, 1, 1])
        sentinels.run(milliseconds: 200)
        #expect(sentinels.masters == [2, 2, 2])
        #expect(sentinels.switchCounts == [1, 1, 1])
    }

    @Test func `a restarted sentinel names the master of the others, although the leader has just changed`() {
        var sentinels = Sentinels(leader: 1)
        sentinels.leader = 2
        sentinels.choices[2] = MasterChoice(own: NodeID(3), patienceNanoseconds: patience)
        sentinels.run(milliseconds: 100)
        #expect(sentinels.masters == [1, 1, 1])
    }

    @Test func `an election causes no switch`() {
        var sentinels = Sentinels(leader: 1)
        (sentinels.availability, sentinels.leader) = ([.unsure, .unsure, .unsure], nil)
        sentinels.run(milliseconds: 700)
        (sentinels.availability, sentinels.leader) = ([.ready, .ready, .ready], 1)
        sentinels.run(milliseconds: 3_000)
        #expect(sentinels.masters == [1, 1, 1])
        #expect(sentinels.switchCounts == [0, 0, 0])
    }

    @Test func `a notice has the documented bytes, and an unknown availability is refused`() throws {
        let notice = SentinelNotice(availability: .drained, master: NodeID(300), hasClients: true)
        #expect(notice.encoded == [3, 1, 1, 0xac, 0x02])
        #expect(try SentinelNotice(decoding: [3, 1, 1, 0xac, 0x02]) == notice)
        #expect((try? SentinelNotice(decoding: [4, 0, 0])) == nil)
    }
}

@Suite struct `a node's availability for the clients of sentinels` {
    private var own = OwnAvailability(patienceNanoseconds: patience)
    private var milliseconds: UInt64 = 0

    /// Reports the same health every 100 ms, and returns the dismissals by the time since the first report.
    private mutating func run(
        _ health: OwnAvailability.Health,
        for duration: UInt64,
        knowsMaster: Bool = true
    ) -> [UInt64: ClientDismissal] {
        var dismissals: [UInt64: ClientDismissal] = [:]
        for elapsed in stride(from: 0, to: duration, by: 100) {
            let now = (milliseconds + elapsed) * 1_000_000
            own.note(health, now: now)
            dismissals[elapsed] = own.takeDismissal(knowsMaster: knowsMaster, now: now)
        }
        milliseconds += duration
        return dismissals
    }

    @Test mutating func `a node that has never been ready is down`() {
        _ = run(.init(), for: 100)
        #expect(own.availability == .down)
    }

    @Test mutating func `a node keeps its clients during an election`() {
        _ = run(.init(isReady: true), for: 100)
        let dismissals = run(.init(lacksLeader: true), for: 800)
        #expect(dismissals.isEmpty && own.availability == .unsure)
    }

    @Test mutating func `a node that is cut off dismisses its clients every second`() {
        for _ in 0..<2 {
            _ = run(.init(isReady: true), for: 100)
            let dismissals = run(.init(lacksLeader: true), for: 3_000, knowsMaster: false)
            #expect(dismissals == [900: .cutOff, 1_900: .stillCutOff, 2_900: .stillCutOff])
            #expect(own.availability == .down)
        }
    }

    @Test mutating func `a node dismisses its clients once if it joins the standby, but not if it starts there`() {
        let standby = OwnAvailability.Health(isReady: true, isStandby: true)
        let atStart = run(standby, for: 3_000)
        _ = run(.init(isReady: true), for: 100)
        let afterSwitch = run(standby, for: 3_000)
        #expect(atStart.isEmpty && afterSwitch == [800: .drained])
    }

    @Test mutating func `a node that lags is down, but keeps its clients`() {
        _ = run(.init(isReady: true), for: 100)
        let dismissals = run(.init(), for: 3_000)
        #expect(dismissals.isEmpty && own.availability == .down)
    }

    @Test mutating func `a drained node dismisses its clients once for each drain, if another node can take them`() {
        let drained = OwnAvailability.Health(isReady: true, isDrained: true)
        let alone = run(drained, for: 3_000, knowsMaster: false)
        let first = run(drained, for: 3_000)
        _ = run(.init(isReady: true), for: 100)
        let second = run(drained, for: 3_000)
        #expect(alone.isEmpty && first == [0: .drained] && second == [800: .drained])
    }

    @Test mutating func `a stopping node is down immediately`() {
        _ = run(.init(isReady: true), for: 100)
        _ = run(.init(isReady: true, isStopping: true), for: 100)
        #expect(own.availability == .down)
    }
}
