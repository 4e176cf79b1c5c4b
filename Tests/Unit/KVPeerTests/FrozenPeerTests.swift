import Dispatch
import KVBase
import KVTransport
import NIOCore
import Testing

@testable import KVPeer

extension TestNode {
    /// Blocks this node's loop, so that it reads nothing while `body` runs.
    fileprivate func whileFrozen(_ body: () async throws -> Void) async rethrows {
        let thaw = DispatchSemaphore(value: 0)
        defer { thaw.signal() }
        await withCheckedContinuation { frozen in
            loop.execute {
                frozen.resume()
                thaw.wait()
            }
        }
        try await body()
    }
}

@Suite(.timeLimit(.minutes(5)))
struct FrozenPeerTests {
    private let megabyte = [UInt8](repeating: 1, count: 1 << 20)

    @Test func `a node stops even if its goodbye waits behind a full queue`() async throws {
        var settings = PeerSettings.forTests
        (settings.queueBytesMax, settings.closeTimeout) = (8 << 20, .milliseconds(10))
        let (one, two) = try await TestNode.pair(settings)
        try await two.whileFrozen {
            while try await one.send([.replies(ProxiedReplies(id: 1, payload: megabyte))], to: two.id) {}
            try await one.stop()
        }
        await two.journal.wait(for: .disconnected(one.id, closedByPeer: true))
        try await two.stop()
    }

    @Test func `snapshot chunks resume when the peer reads again`() async throws {
        var settings = PeerSettings.forTests
        settings.bulkBytesPerSecond = 1 << 50
        let (one, two) = try await TestNode.pair(settings)
        let chunk = PeerMessage.snapshotChunk(Samples.chunk(1, bytes: megabyte))
        try await one.send([chunk], to: two.id)
        await two.journal.wait { !Journal.messages($0, from: one.id).isEmpty }
        var count = 1
        try await two.whileFrozen { while try await one.send([chunk], to: two.id) { count += 1 } }
        await two.journal.wait { [count] in Journal.messages($0, from: one.id).count == count }
        try await one.stop()
        try await two.stop()
    }

    @Test func `a secured connection stays open until the peer has read the goodbye`() async throws {
        var settings = PeerSettings.forTests
        settings.secureDialed = { stream, _ in stream }
        let (one, two) = try await TestNode.pair(settings)
        var closed: EventLoopFuture<Void>?
        try await two.whileFrozen {
            closed = try await one.loop.submit {
                let outgoing = one.transport.links[two.id]?.outgoing
                one.transport.removePeer(two.id)
                return outgoing?.closeFuture
            }.get()
        }
        #expect(closed != nil)
        try await closed?.get()
        await two.journal.wait(for: .disconnected(one.id, closedByPeer: false))
        try await one.stop()
        try await two.stop()
    }
}
