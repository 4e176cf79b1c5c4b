import KVAdminModel
import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

// After a return from older images, a leader that has kept running is hard to check.

extension TakeoverTests {
    @Test func `a former leader that has stayed connected is checked again`() throws {
        let group = try group(on: standby[1])
        let (key, images) = (try key(in: group), try coldImages())
        let (reverted, former) = ([main[0], main[1]], main[2])
        for leader in [former, main[0]] {
            try cluster.lead(group, at: leader)
            try cluster.put(key, "shared", at: leader)
            try cluster.run(for: .seconds(1))
        }
        cluster.deafen(former, to: group, for: .seconds(600))
        for number in 1...5 { try cluster.put(key, "\(number)", at: main[0]) }
        try cluster.run(for: .seconds(3))
        cluster.lose(reverted)
        cluster.deafen(former, to: group, for: .zero)
        try cluster.startAgain(reverted, from: images)
        try cluster.run(for: .seconds(3))
        try #require(try cluster.leader(of: group) == former)
        try cluster.wait("the conflict is named") { has(.clusterDiverged, at: standby[1]) }
        #expect(try valueAfterTakeover(of: key) == "5")
    }

    @Test func `an entry that a slow standby disk has yet to overwrite is no conflict`() throws {
        let group = try group(on: standby[1])
        let (key, first) = (try key(in: group), try cluster.leader(of: group))
        let others = main.filter { $0 != first }
        // Only the standby gets the first leader's last entry.
        for id in others { cluster.deafen(id, to: group, for: .seconds(600)) }
        #expect(throws: ServiceError.self) { try cluster.put(key, "uncommitted", at: first) }
        cluster.lose([first])
        for id in others { cluster.deafen(id, to: group, for: .zero) }
        cluster.cluster.host(standby[1]).logNanosecondsMax = 20_000_000_000
        try cluster.run(for: .seconds(2))
        for leader in others + others {
            try cluster.lead(group, at: leader)
            try cluster.run(for: .seconds(1))
            #expect(!has(.clusterDiverged, at: standby[1]))
        }
    }

    @Test func `a leader's unwritten first entry does not pass for the standby's entry`() throws {
        let group = try group(on: standby[1])
        let (key, images) = (try key(in: group), try coldImages())
        let (reverted, former) = ([main[0], main[1]], main[2])
        try cluster.lead(group, at: former)
        try cluster.put(key, "shared", at: former)
        try cluster.run(for: .seconds(1))
        // The former leader learns the next term, but not its first entry, which has no command.
        let replica = try #require(try cluster.node(former).hostedReplica(of: group))
        let term = replica.term
        try cluster.node(former).transferLeadership(of: group, to: main[0]) { _ in }
        try cluster.run(for: .seconds(1), inStepsOf: .microseconds(5)) { replica.term > term }
        cluster.isolate([former])
        try cluster.run(for: .seconds(5))
        cluster.lose(reverted)
        cluster.heal()
        cluster.cluster.host(former).logNanosecondsMax = 60_000_000
        try cluster.startAgain(reverted, from: images)
        try cluster.wait("the conflict is named") { has(.clusterDiverged, at: standby[1]) }
        try cluster.run(for: .seconds(3))
        #expect(try cluster.node(standby[1]).stops.isEmpty)
        #expect(try valueAfterTakeover(of: key) == "shared")
    }
}
