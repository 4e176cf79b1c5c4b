import KVBase

/// A short write that adds no data if what it replaces exists, such as the renewal of a worker's lock.
///
/// A full disk accepts such a write if the reply to `probe` confirms that.
package struct Renewal {
    private enum Need {
        case string(bytes: Int, Condition)
        /// The fields exist, and their values are together at least this long.
        case fields(bytes: Int)
        case members
        /// The command itself skips absent members.
        case nothing
    }

    private static let bytesMax = 4 << 10

    /// One read of what the write replaces.
    package private(set) var probe = RequestBatch()
    /// Whether the write is a ZADD; some queues hand out a job by giving it a later score.
    private(set) var changesScores = false
    private var need = Need.members

    /// Returns nil for other requests.
    ///
    /// Transactions and plain puts are among those, because the leader admits joined requests by the first one.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count <= Self.bytesMax, let request = try? Request(bytes, from: .logged) else { return nil }
        switch request.body {
        case .inSession(_, let inner), .once(_, _, let inner):
            guard let renewal = Renewal(inner) else { return nil }
            self = renewal
        case .put(let value, let condition, let expiry) where condition != .none || expiry != .none:
            need = .string(bytes: value.count, condition)
            probe.head(request.key, tag: 0)
        case .collection(let collection):
            guard planProbe(for: collection) else { return nil }
        default: return nil
        }
    }

    private mutating func planProbe(for request: CollectionRequest) -> Bool {
        let arguments = request.arguments
        func every(_ step: Int, from first: Int) -> [UnsafeRawBufferPointer] {
            stride(from: first, to: arguments.count, by: step).map { arguments[$0] }
        }
        let (read, names): (CollectionCommand, [UnsafeRawBufferPointer])
        switch request.command {
        case .hset, .hmset:
            (read, names) = (.hmget, every(2, from: 1))
            need = .fields(bytes: every(2, from: 2).reduce(0) { $0 + $1.count })
        case .hsetnx: (read, names) = (.hmget, every(2, from: 1))
        case .sadd: (read, names) = (.smismember, every(1, from: 1))
        case .zadd:
            let words: [StaticString] = ["NX", "XX", "GT", "LT", "CH", "INCR"]
            let options = arguments.dropFirst().prefix { argument in words.contains { isWord(argument, $0) } }
            (read, names, changesScores) = (.zmscore, every(2, from: options.count + 2), true)
            if options.contains(where: { isWord($0, "XX") }) { need = .nothing }
        default: return false
        }
        guard !names.isEmpty else { return false }
        probe.collection(read, count: names.count + 1, tag: 0) { $0 == 0 ? arguments[0] : names[$0 - 1] }
        return true
    }

    /// Whether to accept the write if `probe` would have to wait for the disk.
    ///
    /// A table's filter has then matched the key, which almost proves that a string exists, but says nothing of members.
    package var isLikelyIfUncached: Bool {
        switch need {
        case .string, .nothing: true
        case .fields, .members: false
        }
    }

    /// Whether the reply to `probe` shows that the write adds no data.
    package func isConfirmed(by reply: borrowing Reply) -> Bool {
        switch need {
        case .string(let bytes, let condition):
            guard reply.outcome == .found else {
                return reply.outcome == .absent && condition != .none && condition != .absent
            }
            return condition == .absent || Int64(bytes) <= reply.integer
        case .fields(let bytes):
            guard let values = Self.presentElements(in: reply) else { return false }
            return bytes <= values.reduce(0) { $0 + ($1.bytes?.count ?? 0) }
        case .members: return Self.presentElements(in: reply) != nil
        case .nothing: return true
        }
    }

    /// The elements of a reply; nil if one of them is absent.
    private static func presentElements(in reply: borrowing Reply) -> [CollectionResult]? {
        guard reply.outcome == .result else { return nil }
        let owned = OwnedReply(copying: reply)
        guard let elements = (try? CollectionResult(owned))?.values else { return nil }
        return elements.contains(.null) || elements.contains(.integer(0)) ? nil : elements
    }
}
