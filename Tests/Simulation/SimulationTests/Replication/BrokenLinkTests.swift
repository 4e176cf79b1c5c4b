import KVBase
import KVClusterSimulation
import KVNode
import KVService
import Testing

@Suite struct `messages between two followers` {
    private let channel = Subscription(.channel, Array("news".utf8))
    private let placed: ScriptedCluster
    private let near: NodeID
    private let far: NodeID

    init() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3, spares: 0) { $0.keyspaceFlags = [.keyevent, .expired] }
        let leader = try placed.leader(of: GroupID(1))
        let followers = placed.running.filter { $0 != leader }
        (self.placed, near, far) = (placed, followers[0], followers[1])
    }

    private func listen(at id: NodeID, to subscription: Subscription) throws -> SimulatedListener {
        let listener = try SimulatedListener(placed.node(id).messageHub, subscription)
        try placed.run(for: .milliseconds(100))
        _ = try listener.heard()
        return listener
    }

    @discardableResult
    private func publish(_ text: String, at id: NodeID) throws -> Int {
        let hub = try #require(try placed.node(id).messageHub)
        return channel.name.withUnsafeBytes { name in
            Array(text.utf8).withUnsafeBytes { hub.publish($0, on: name, .channel).receivers }
        }
    }

    @Test func `are relayed in order while their link is broken, and a loss is reported`() throws {
        let listener = try listen(at: near, to: channel)
        placed.cut(near, far)
        try publish("lost", at: far)
        try placed.run(for: .seconds(6))
        #expect(try listener.heard() == [SimulatedListener.loss])
        let texts = (0..<20).map { "\($0)" }
        for text in texts {
            #expect(try publish(text, at: far) == 1)
            try placed.run(for: .milliseconds(70))
        }
        #expect(try listener.heard() == texts)

        placed.heal()
        try placed.run(for: .seconds(6))
        try publish("direct", at: far)
        try placed.run(for: .milliseconds(100))
        #expect(try listener.heard() == [SimulatedListener.loss, "direct"])
    }

    @Test func `reach a later subscriber, and the relayed link ends with its peer`() throws {
        placed.cut(near, far)
        try placed.run(for: .seconds(6))
        let listener = try listen(at: near, to: channel)
        try placed.run(for: .seconds(2))
        try publish("x", at: far)
        try placed.run(for: .milliseconds(100))
        #expect(try listener.heard() == ["x"])
        placed.crash(near)
        try placed.run(for: .seconds(7))
        #expect(try publish("y", at: far) == 0)
    }

    @Test func `a dead peer disturbs no subscriber, and invalidates caches only once`() throws {
        let (listener, tracker) = (try listen(at: near, to: channel), try listen(at: near, to: .changes))
        try publish("x", at: far)
        try placed.run(for: .milliseconds(100))
        placed.crash(far)
        try placed.run(for: .seconds(6))
        _ = try tracker.heard()
        try placed.run(for: .seconds(3))
        #expect(try tracker.heard().isEmpty)
        placed.start(far)
        try placed.run(for: .seconds(3))
        #expect(try listener.heard() == ["x"])
    }

    @Test func `a peer that returns through a relay disturbs no subscriber`() throws {
        let listener = try listen(at: near, to: channel)
        placed.crash(far)
        placed.cut(near, far)
        placed.start(far)
        try placed.run(for: .seconds(6))
        placed.heal()
        try placed.run(for: .seconds(6))
        #expect(try listener.heard().isEmpty)
    }

    @Test func `invalidations are relayed from a leader that a node cannot reach`() throws {
        let leader = try placed.leader(of: GroupID(1))
        let tracker = try listen(at: near, to: .changes)
        placed.cut(near, leader)
        try placed.run(for: .seconds(6))
        #expect(try tracker.heard().contains(SimulatedListener.allKeys))
        try placed.put("key", "1", at: far)
        try placed.run(for: .milliseconds(100))
        #expect(try tracker.heard() == ["key"])
    }
}
