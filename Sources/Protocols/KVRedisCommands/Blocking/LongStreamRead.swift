import KVAccess
import KVBase
import KVListening
import KVRequests
import NIOCore

/// The reply to an XREAD whose streams are in several slots, if it is too long for one atomic request.
///
/// One transaction finds the last id of each stream. The entries up to those ids are then sent stream by stream, in
/// parts. The reply thus has all the entries that a transaction has added, or none of them.
///
/// SENDABLE: used only on its session's event loop.
final class LongStreamRead: PartedReply, SessionPart, @unchecked Sendable {
    private struct Range {
        let key: [UInt8]
        let request: RequestBatch
    }

    private static let unreadable = ServiceError(.internalError, "the ends of the streams cannot be read")

    let session: RedisSession
    private let read: StreamRead
    private let writesRESP3: Bool
    /// The streams that have not begun; nil until their ends are known.
    private var ranges: ArraySlice<Range>?
    /// The reply that names the next part of the current stream, and keeps that part available.
    private var open: (reply: OwnedReply, slot: Slot)?
    private(set) var hasBegun = false

    init(_ read: StreamRead, for session: RedisSession, isRESP3: Bool) {
        (self.read, self.session, writesRESP3) = (read, session, isRESP3)
    }

    var isFinished: Bool { ranges?.isEmpty == true && open == nil }

    func next(_ completion: @escaping Completion) {
        guard ranges != nil else { return findEnds(completion) }
        if let open {
            var batch = RequestBatch()
            batch.readOn(open.reply.integer, open.slot, tag: 0, consistency: .linearizable)
            return send(batch, after: [], completion)
        }
        guard let range = ranges?.popFirst() else { return completion(.success(ByteBuffer())) }
        var head: [UInt8] = []
        head.append(token: .row)
        Array(Database.name(of: range.key)).withUnsafeBytes { head.append(token: .bytes($0)) }
        send(range.request, after: head, completion)
    }

    private func findEnds(_ completion: @escaping Completion) {
        var batch = RequestBatch()
        for (key, id) in zip(read.keys, read.ids) {
            batch.collection(.xlast, [key], tag: 0)
            batch.collection(.xready, [key, StreamRead.isRelative(id) ? Array("0".utf8) : id], tag: 0)
        }
        batch.joinAcrossSlots(from: 0, tag: 0)
        if service.shardLayout.needsCoordinator(for: read.keys.lazy.map { Slot(key: $0) }) { batch.coordinateLast() }
        session.pipeline.gather(batch, from: service) { [self] result in
            completion(result.flatMap { replies in Result { () throws(ServiceError) in try begin(with: replies[0]) } })
        }
    }

    private func begin(with reply: OwnedReply) throws(ServiceError) -> ByteBuffer {
        var parts: [Result<OwnedReply, ServiceError>] = []
        try? (reply.value ?? []).withUnsafeBytes { try ReplyFormat.decode($0) { _, part in parts.append(part.owned) } }
        guard parts.count == 2 * read.keys.count else { throw Self.unreadable }
        var found: [Range] = []
        for (index, (key, id)) in zip(read.keys, read.ids).enumerated() where !id.elementsEqual("$".utf8) {
            let last = try CollectionResult(parts[2 * index].get()).bytes ?? []
            guard try CollectionResult(parts[2 * index + 1].get()).integer == 1 else { continue }
            var batch = RequestBatch()
            if StreamRead.isRelative(id) {
                batch.collection(.xrevrange, [key, last] + ["-", "COUNT", "1"].map { Array($0.utf8) }, tag: 0)
            } else {
                let count = ["COUNT", String(read.countMax)].map { Array($0.utf8) }
                batch.collection(.xrange, [key, Array("(".utf8) + id, last] + count, tag: 0)
            }
            found.append(Range(key: key, request: batch))
        }
        ranges = found[...]
        var head: [UInt8] = []
        head.append(token: found.isEmpty ? .nullArray : .table(found.count))
        return encode(head)
    }

    private func send(_ batch: RequestBatch, after head: [UInt8], _ completion: @escaping Completion) {
        session.pipeline.gather(batch, from: service) { [self, slot = batch.items[0].slot] result in
            completion(
                result.map { replies in
                    var part = replies[0]
                    let bytes = encode(head + (part.value.take() ?? []))
                    open = part.integer == 0 ? nil : (part, slot)
                    return bytes
                }
            )
        }
    }

    private func encode(_ tokens: [UInt8]) -> ByteBuffer {
        var output = ByteBuffer()
        tokens.withUnsafeBytes { output.writeResult($0, hasMore: true, as: .result, isRESP3: writesRESP3) { 0 } }
        hasBegun = true
        return output
    }
}
