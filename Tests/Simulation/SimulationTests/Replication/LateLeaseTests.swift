import KVBase
import KVNode
import KVReplication
import KVRequests
import KVTestSupport
import KVTransport
import Testing

@testable import KVClusterSimulation

/// This race is scripted, because random faults reach it in fewer than one seed of a hundred.
@Suite struct `a replaced leader that gets late responses` {
    @Test(arguments: BugPatches.withoutAndWith)
    func `serves an old value only with the planted lease that counts from their arrival`(hasBug: Bool) throws {
        var options = SimulationOptions()
        (options.faults, options.leases, options.comparesClocks) = ([], true, false)
        if hasBug { options.bugs.insert(.leaseFromReceiveTime) }
        let placed = try ScriptedCluster(seed: 1, options) { _ in }
        try placed.run(for: .seconds(1))
        let former = try placed.leader(of: GroupID(1))
        let other = try #require(placed.running.first { $0 != former })
        try placed.put("key", "old", at: other)

        var responses: [(message: PeerMessage, from: NodeID)] = []
        placed.cluster.network.intercepts = { message, from, to in
            guard to == former, case .raft(GroupID(1), let raft) = message else { return false }
            if case .heartbeatResponse = raft.payload { responses.append((message, from)) }
            return true
        }
        try placed.wait("both followers respond", seconds: 1) { responses.count >= 2 }
        let late = responses
        placed.pause(former)
        try placed.wait("another node leads", seconds: 5) { placed.cluster.leader(of: GroupID(1))?.id != former }
        try placed.run(for: .milliseconds(10))
        try placed.put("key", "new", at: other)

        let intercepts = placed.cluster.network.intercepts
        placed.cluster.network.intercepts = { _, _, _ in false }
        for (message, from) in late { placed.cluster.network.resend(message, from: from, to: former) }
        placed.cluster.network.intercepts = intercepts
        placed.resume(former)
        try placed.run(for: .milliseconds(5))
        var read = RequestBatch()
        Array("key".utf8).withUnsafeBytes { read.get($0, tag: 0, consistency: .lease) }
        let reply = try? placed.submit(read, at: former)[0].get()
        #expect((reply?.value == Array("old".utf8)) == hasBug)
    }
}
