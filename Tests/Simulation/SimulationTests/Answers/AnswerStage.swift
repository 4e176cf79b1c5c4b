import KVBase
import KVController
import KVNodeCore
import KVReplication
import KVRequests
import KVService
import KVSimulation
import KVTransport
import Testing

@testable import KVClusterSimulation
@testable import KVNode

/// Four nodes with one data group on three of them, and with tiny parts; only leaders serve reads.
struct AnswerStage {
    /// A connection that can stop reading.
    // SENDABLE: the simulator runs in one thread.
    final class Client: ReplySink, @unchecked Sendable {
        let number: UInt32
        /// The client takes no large reply once it has this many replies.
        var countMax = Int.max
        private(set) var values: [UInt64: [UInt8]] = [:]
        private(set) var errors: [ServiceError.Code] = []

        init(_ number: Int = 0) { self.number = UInt32(number + 1) }

        var count: Int { values.count + errors.count }

        func connection(of tag: UInt64) -> UInt32? { number }
        func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { count < countMax ? .ready : .later }

        func complete(_ tag: UInt64, _ reply: borrowing Reply) {
            if let error = reply.error { return errors.append(error.code) }
            values[tag] = OwnedReply(copying: reply).value ?? []
        }
    }

    static let group = GroupID(1)
    static let value = (0..<20_000).map { UInt8(1 + $0 % 251) }

    let placed: ScriptedCluster
    let leader: NodeID
    let follower: NodeID
    /// The node without a replica.
    let outsider: NodeID

    /// With `reopensTables`, nearly every read opens its table again, and so notices if the file is gone.
    init(shareBytes: Int = 1 << 20, reopensTables: Bool = false) throws {
        let pageSize = try #require(StringPageSize(shift: 5))
        let placed = try ScriptedCluster(seed: 1, nodes: 4, spares: 0) {
            ($0.zone, $0.shardCount, $0.limits) = ("", 2, RequestLimits(pageSize: pageSize))
            $0.tablet.memtableBytes = 256 << 10
            ($0.placement.divide, $0.group.followerReads, $0.replyBytesMax) = (.never, false, 64 << 20)
            if reopensTables { ($0.tablet.tablesOpenMax, $0.blockCacheBytes) = (1, 16 << 10) }
            var limits = AnswerLimits()
            (limits.leaseNanoseconds, limits.shareBytesMax, limits.pushedReplyBytesMax) = (
                8_000_000_000, shareBytes, 8_000
            )
            (limits.listingPartBytes, limits.groupReadPartBytes, limits.messagePartBytes) = (30_000, 30_000, 8_000)
            $0.group.answerLimits = limits
        }
        try placed.order { $0.changePlacement(.pause, isDryRun: false, completion: $1) }
        let (leader, holders) = (try placed.leader(of: Self.group), placed.state.nodes(of: Self.group))
        (self.placed, self.leader) = (placed, leader)
        follower = try #require(holders.first { $0 != leader })
        outsider = try #require(placed.running.first { !holders.contains($0) })
    }

    func counts(at id: NodeID) throws -> OpenAnswers.Counts { try placed.node(id).core.host.answers.counts }

    @discardableResult
    func ask(at id: NodeID, _ add: (inout RequestBatch) -> Void) throws -> OwnedReply {
        var batch = RequestBatch()
        batch.strings = try placed.node(id).stringPolicy
        add(&batch)
        return try placed.submit(batch, at: id)[0].get()
    }

    /// Stores `value` in each key's row.
    func store(_ keys: [String]) throws {
        for key in keys { _ = try placed.submit(RequestBatch(writing: key, Self.value, tag: 0), at: leader)[0].get() }
    }

    /// Makes all nodes behave like a release that neither sends nor understands notices.
    func dropNotices() {
        placed.hold {
            if case .call(let call) = $0.message { call.topic == PeerTopic.openAnswers.rawValue } else { false }
        }
    }

    func expectNoneOpen(sourceLocation: SourceLocation = #_sourceLocation) throws {
        try placed.run(for: .milliseconds(200))
        let open = try placed.running.map { try counts(at: $0).open }
        #expect(open.allSatisfy { $0 == 0 }, "\(open)", sourceLocation: sourceLocation)
    }
}
