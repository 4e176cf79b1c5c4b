import KVAccess
import KVBase
import KVListening
import KVRedisFormat
import KVRequests
import KVService
import NIOCore

/// The reply to DUMP for a collection that arrives in pages. docs/design/payloads.md
///
/// A bulk string begins with its length, so nothing is sent until the last page is encoded.
///
/// SENDABLE: used only on its session's event loop.
final class CollectionDump: PartedReply, SessionPart, @unchecked Sendable {
    private static let changed = ServiceError(.timeout, "the collection changed while DUMP read it; try again")

    let session: RedisSession
    private let key: [UInt8]
    private let readConsistency: Consistency
    private let memory: PayloadMemory
    /// Takes the place of `memory` while the payload has an ordinary size.
    private var replyCharge: ReplyCharge?
    private var turn: Turns.Turn?
    private var unsent: DumpTurns.UnsentPayload?
    private var firstPage: OwnedReply?
    private var builder: PayloadBuilder?
    /// All pages must agree on these; a field's expiry changes the count, but not the version.
    private var identity: (version: UInt64, count: UInt64)?
    private(set) var hasBegun = false

    /// The arguments of `page` that ask for a whole value, in parts from one snapshot if it is long.
    static func arguments(key: [UInt8]) -> [[UInt8]] { [key, Array("00".utf8), Array("0".utf8)] }

    /// `firstPage` is nil if a node of an earlier release has refused the whole value.
    init(of key: [UInt8], firstPage: OwnedReply?, _ consistency: Consistency, for session: RedisSession) {
        (self.key, self.firstPage, self.session) = (key, firstPage, session)
        (readConsistency, memory) = (consistency, PayloadMemory(session.shared))
    }

    var isFinished: Bool { hasBegun && builder?.byteCount == 0 }

    /// Delivers the reply's next bytes in a later turn; only the first call can fail.
    func next(_ completion: @escaping Completion) {
        guard !hasBegun else { return loop.execute { [self] in completion(.success(takePiece())) } }
        shared.dumpTurns.encoders.take { [self, eventLoop = session.eventLoop] granted in
            eventLoop.execute { [self] in
                turn = granted
                begin(completion)
            }
        }
    }

    private func begin(_ completion: @escaping Completion) {
        // The wait ends, because an overrun budget disconnects the clients that have stopped reading.
        if shared.settings.replies?.isOverrun == true, shared.dumpTurns.hasUnsentPayloads, !session.isClosed {
            session.eventLoop.scheduleTask(in: .milliseconds(10)) { self.begin(completion) }
            return
        }
        if let page = firstPage.take() { add(page, completion) } else { read(from: 0, in: nil, completion) }
    }

    /// Reads a page from the snapshot that `open` names, or else from the current value.
    private func read(from cursor: UInt64, in open: OwnedReply?, _ completion: @escaping Completion) {
        var batch = RequestBatch()
        if let open {
            batch.readOn(open.integer, key.withUnsafeBytes { Slot(key: $0) }, tag: 0, consistency: readConsistency)
        } else {
            let arguments = CollectionPage.arguments(key: key, cursor: cursor, count: RDBFormat.partElementsMax)
            batch.collection(.page, arguments, tag: 0, consistency: readConsistency)
        }
        session.pipeline.gather(batch, from: service) { [self] result in
            defer { withExtendedLifetime(open) {} }
            switch result {
            case .success(var pages):
                // Only the first part of a long reply has to describe its key.
                if let open { (pages[0].version, pages[0].type) = (open.version, open.type) }
                add(pages[0], completion)
            case .failure(let error) where open == nil || error == .damagedCollection: completion(.failure(error))
            case .failure: read(from: cursor, in: nil, completion)
            }
        }
    }

    private func add(_ reply: OwnedReply, _ completion: @escaping Completion) {
        guard !session.isClosed, !session.hasClientLeft else {
            return completion(.failure(ServiceError(.unavailable, "the connection has closed")))
        }
        do throws(ServiceError) {
            let cursor = try encode(reply)
            guard cursor != 0 else { return finish(completion) }
            read(from: cursor, in: reply.integer == 0 ? nil : reply, completion)
        } catch {
            completion(.failure(error))
        }
    }

    /// Returns the cursor of the next page.
    private func encode(_ reply: OwnedReply) throws(ServiceError) -> UInt64 {
        // Each part is a complete page.
        var reply = reply
        reply.integer = 0
        guard let page = try CollectionPage(reply), page.type != .string else { throw Self.changed }
        if builder == nil { (builder, identity) = (PayloadBuilder(page.type), (reply.version, page.count)) }
        guard identity?.version == reply.version, identity?.count == page.count else { throw Self.changed }
        builder?.add(DumpPayload(page).elements)
        try chargeMemory()
        guard page.cursor != 0 || builder?.elementCount == Int(page.count) else { throw .damagedCollection }
        return page.cursor
    }

    private func finish(_ completion: @escaping Completion) {
        let isComplete = builder?.finishStep() == true
        do throws(ServiceError) { try chargeMemory() } catch { return completion(.failure(error)) }
        guard isComplete else { return loop.execute { self.finish(completion) } }
        unsent = DumpTurns.UnsentPayload(of: shared.dumpTurns)
        (hasBegun, turn) = (true, nil)
        completion(.success(ByteBuffer(string: "$\(builder?.byteCount ?? 0)\r\n")))
    }

    private func takePiece() -> ByteBuffer {
        var output = ByteBuffer(bytes: builder?.takePiece() ?? [])
        if isFinished {
            output.writeStaticString("\r\n")
            unsent = nil
        }
        // A smaller charge is never refused.
        try? chargeMemory()
        return output
    }

    /// The reply budget makes clients wait instead of refusing them, but a huge payload would exhaust that budget.
    private func chargeMemory() throws(ServiceError) {
        let (length, bytes) = (builder?.byteCount ?? 0, builder?.memoryBytes ?? 0)
        try PayloadMemory.requireLength(length)
        let budget = length <= shared.settings.argumentBytesMax ? shared.settings.replies : nil
        replyCharge?.end()
        replyCharge = budget.map { ReplyCharge(bytes, to: $0) }
        try memory.resize(to: budget == nil ? bytes : 0)
    }
}
