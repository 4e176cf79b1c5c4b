package import KVBase
import KVEnvironment
package import KVRequests
import KVStorage
import Synchronization

/// Owns all answers that this node serves in parts: snapshots, long messages, and references to other nodes' answers.
///
/// 1. An answer stays open exactly as long as its `AnswerHandle` lives. Nothing evicts it.
/// 2. If the reader is on another node, a lease holds the handle. That node renews the lease while its own handle lives.
/// 3. Opening never fails. Callers ask `hasRoom` before their request has any effect.
///
/// See docs/design/answers.md.
///
/// SENDABLE: touched on the home scheduler only.
package final class OpenAnswers: @unchecked Sendable {
    /// A part of the budget; the parts are separate, so that slow readers of one kind cannot hold up another kind.
    package enum Share: Sendable {
        case snapshots
        /// Long requests, and the whole replies to reads.
        case transfers
        case writeReplies
    }

    package struct Counts: Sendable {
        package var open = 0
        package var bytes = 0
        /// The requests that were refused, or had to wait, because their share was full.
        package var refused: UInt64 = 0
        package var delayed: UInt64 = 0
        /// The leases that ended without a release.
        package var expired: UInt64 = 0

        package init() {}
    }

    private enum Content {
        case snapshot(SnapshotAnswer)
        case message([UInt8])
        /// Room for the reply to a write that is still running.
        case reservation
        case remote(NodeID)
    }

    private struct Lease {
        let handle: AnswerHandle
        let reader: NodeID
        var until: UInt64
        /// False until the reader has sent a notice.
        var isRenewed = false
    }

    private struct Entry {
        let content: Content
        var share = Share.snapshots
        var bytes = 0
        var connection: UInt32?
        weak var handle: AnswerHandle?
        var lease: Lease?
    }

    /// The ids whose handles have died, on any thread.
    private final class Dropped: Sendable {
        let ids = Mutex<[Int64]>([])
    }

    package let limits: AnswerLimits
    package private(set) var counts = Counts()
    private let clock: any Clock
    private let randomness: any Randomness
    private let dropped = Dropped()
    private var entries: [Int64: Entry] = [:]
    private var shareBytes: [Share: Int] = [:]
    private var connectionBytes: [UInt32: Int] = [:]
    /// The bytes by which single connections exceed `countedBytesMax`, because their replies were underestimated.
    private var excessBytes = 0
    private var notices: [NodeID: AnswerNotice] = [:]
    private var nextRenewal: UInt64 = 0
    private var retiring: [(tablet: Tablet, remove: () -> Void)] = []

    init(_ limits: AnswerLimits, clock: any Clock, randomness: any Randomness) {
        (self.limits, self.clock, self.randomness) = (limits, clock, randomness)
    }

    /// Whether `advance` has nothing to do.
    package var isIdle: Bool { entries.isEmpty && notices.isEmpty }

    /// Whether a peer has yet to fetch a message, or a running write has reserved room for one.
    package var hasMessages: Bool { shareBytes[.writeReplies, default: 0] + shareBytes[.transfers, default: 0] > 0 }

    // MARK: The budget

    package func hasRoom(in share: Share) -> Bool {
        closeDropped()
        let bytes = shareBytes[share, default: 0] - (share == .writeReplies ? excessBytes : 0)
        return Limit.answerShareBytes.admits(bytes + 1, under: limits.shareBytesMax)
    }

    package func hasRoom(forConnection connection: UInt32) -> Bool {
        closeDropped()
        return connectionBytes[connection, default: 0] < limits.connectionBytesMax
    }

    package func noteDelayed() { counts.delayed += 1 }

    /// Counts a request that has found no room, and returns its error.
    package func refuse() -> ServiceError {
        counts.refused += 1
        return ServiceError(
            .overloaded,
            "too many long replies are open, so nothing was done; try again, or raise limits.atomic_bytes"
        )
    }

    // MARK: Opening

    func open(_ snapshot: SnapshotAnswer) -> AnswerHandle {
        add(
            Entry(content: .snapshot(snapshot), bytes: snapshot.byteCount),
            as: makeID(isOfGroupRead: snapshot.isGroupRead)
        )
    }

    package func open(message: [UInt8], in share: Share, connection: UInt32? = nil) -> AnswerHandle {
        add(Entry(content: .message(message), share: share, bytes: message.count, connection: connection), as: makeID())
    }

    package func reserve(replyBytes bytes: Int, connection: UInt32?) -> AnswerHandle {
        add(Entry(content: .reservation, share: .writeReplies, bytes: bytes, connection: connection), as: makeID())
    }

    /// Returns the handle for a cursor that `node` has sent, and keeps that node's answer open while the handle lives.
    package func adopt(_ cursor: Int64, from node: NodeID) -> AnswerHandle {
        let id = AnswerCursor.id(of: cursor)
        if let handle = entries[id]?.handle {
            // During a change of leader, a request can return to the node that forwarded it.
            if holder(of: cursor) != node { notices[node, default: AnswerNotice()].released.append(id) }
            return handle
        }
        if let former = entries.removeValue(forKey: id) { count(former, by: -1) }
        notices[node, default: AnswerNotice()].renewed.append(id)
        return add(Entry(content: .remote(node)), as: id)
    }

    private func makeID(isOfGroupRead: Bool = false) -> Int64 {
        while true {
            let id = AnswerCursor.makeID(random: randomness.next(), isOfGroupRead: isOfGroupRead)
            if id != 0, entries[id] == nil { return id }
        }
    }

    private func add(_ entry: Entry, as id: Int64) -> AnswerHandle {
        let handle = AnswerHandle(id: id) { [dropped] in dropped.ids.withLock { $0.append(id) } }
        entries[id] = entry
        entries[id]?.handle = handle
        count(entry, by: 1)
        return handle
    }

    private func count(_ entry: Entry, by sign: Int) {
        counts.open += sign
        counts.bytes += sign * entry.bytes
        shareBytes[entry.share, default: 0] += sign * entry.bytes
        guard let connection = entry.connection else { return }
        let before = connectionBytes[connection, default: 0]
        let bytes = before + sign * entry.bytes
        excessBytes += max(bytes, limits.countedBytesMax) - max(before, limits.countedBytesMax)
        connectionBytes[connection] = bytes > 0 ? bytes : nil
    }

    // MARK: Reading

    /// The other node that has the cursor's answer; nil if the answer is here or gone.
    package func holder(of cursor: Int64) -> NodeID? {
        if case .remote(let node) = entries[AnswerCursor.id(of: cursor)]?.content { node } else { nil }
    }

    func snapshot(at cursor: Int64) -> (SnapshotAnswer, AnswerHandle)? {
        guard let entry = entries[AnswerCursor.id(of: cursor)], case .snapshot(let snapshot) = entry.content else {
            return nil
        }
        return entry.handle.map { (snapshot, $0) }
    }

    /// Returns nil if the message is gone, or has no byte at `offset`.
    package func part(ofMessage id: Int64, at offset: Int) -> [UInt8]? {
        guard case .message(let bytes) = entries[id]?.content, bytes.indices.contains(offset) else { return nil }
        notePart(of: id, isLast: Limit.messagePartBytes.admits(bytes.count - offset, under: limits.messagePartBytes))
        return Array(bytes[offset...].prefix(limits.messagePartBytes))
    }

    /// Treats a part as a renewal; the last part ends the lease of a reader that has sent no notice.
    func notePart(of id: Int64, isLast: Bool) {
        let until = leaseEnd
        entries[id]?.lease?.until = until
        if isLast, entries[id]?.lease?.isRenewed == false { entries[id]?.lease = nil }
    }

    // MARK: Leases

    private var leaseEnd: UInt64 { clock.monotonicNanoseconds + limits.leaseNanoseconds }

    /// Keeps an answer open for a node to which its cursor is being sent.
    package func lease(_ handle: AnswerHandle, to node: NodeID) {
        let isRenewed = entries[handle.id]?.lease.map { $0.reader == node && $0.isRenewed } ?? false
        let lease = Lease(handle: handle, reader: node, until: leaseEnd, isRenewed: isRenewed)
        entries[handle.id]?.lease = lease
    }

    package func receive(_ notice: AnswerNotice, from node: NodeID) {
        let until = leaseEnd
        for id in notice.renewed where entries[id]?.lease?.reader == node {
            entries[id]?.lease?.until = until
            entries[id]?.lease?.isRenewed = true
        }
        for id in notice.released where entries[id]?.lease?.reader == node { entries[id]?.lease = nil }
    }

    /// Ends the node's leases on messages, because a fetch ends with its connection.
    package func peerDisconnected(_ node: NodeID) {
        for (id, entry) in entries where entry.lease?.reader == node {
            if case .message = entry.content { entries[id]?.lease = nil }
        }
    }

    // MARK: Closing

    /// Closes the answers that nobody needs, and returns the notices to send, in the order of their nodes.
    package func advance() -> [(node: NodeID, notice: AnswerNotice)] {
        let now = clock.monotonicNanoseconds
        if now >= nextRenewal { reviewLeases(at: now) }
        closeDropped()
        return exchange(&notices, with: [:]).map { (node: $0.key, notice: $0.value) }.ordered { $0.node < $1.node }
    }

    private func reviewLeases(at now: UInt64) {
        nextRenewal = now + limits.renewalNanoseconds
        for id in entries.keys.sorted() {
            if let until = entries[id]?.lease?.until, until <= now {
                entries[id]?.lease = nil
                counts.expired += 1
            }
            guard let node = holder(of: id) else { continue }
            Limit.answerLeaseMilliseconds.noteMet()
            notices[node, default: AnswerNotice()].renewed.append(id)
        }
    }

    private func closeDropped() {
        let ids = dropped.ids.withLock { exchange(&$0, with: []) }
        guard !ids.isEmpty else { return }
        for id in ids.ordered() where entries[id]?.handle == nil {
            guard let entry = entries.removeValue(forKey: id) else { continue }
            count(entry, by: -1)
            if case .remote(let node) = entry.content { notices[node, default: AnswerNotice()].released.append(id) }
        }
        for (tablet, remove) in exchange(&retiring, with: []) { whenUnread(tablet, remove) }
    }

    /// Calls `remove` as soon as no open answer reads the tablet, which may be immediately.
    func whenUnread(_ tablet: Tablet, _ remove: @escaping () -> Void) {
        let isRead = entries.values.contains { entry in
            if case .snapshot(let snapshot) = entry.content { snapshot.reads(tablet) } else { false }
        }
        if isRead { retiring.append((tablet, remove)) } else { remove() }
    }
}
