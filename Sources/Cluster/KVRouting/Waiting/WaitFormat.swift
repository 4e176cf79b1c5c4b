package import KVBase
import KVNodeCore
import KVRequests

// The requests and responses of the peer calls with the topics `wait` and `withdraw`; see docs/formats/peer-call.md.

/// Identifies a blocked client together with one of the groups at which it waits.
struct WaiterID: Hashable, Comparable, Sendable {
    let client: UInt64
    let group: GroupID

    static func < (a: Self, b: Self) -> Bool { (a.client, a.group) < (b.client, b.group) }
}

/// Asks a group's leader to serve a blocked client.
package struct WaitOrder: Sendable, Equatable {
    struct Flags: OptionSet, Sendable {
        let rawValue: UInt8

        /// The leader only signals an available element instead of popping it, because the client waits at several
        /// groups.
        static let signals = Flags(rawValue: 1)
        static let endsWithProbeError = Flags(rawValue: 2)
        /// The client will send a new `WaitOrder` if this one times out, so the leader briefly keeps the client's
        /// position in the queue.
        static let isRenewed = Flags(rawValue: 4)
        /// The client is waiting for the first time.
        ///
        /// It goes to the back of each wait queue, whatever the timestamp in `since` says.
        static let isFirst = Flags(rawValue: 8)
        /// Only on the wire: the order's `writers` precede its sources.
        fileprivate static let hasWriters = Flags(rawValue: 128)
        static let known: Flags = [.signals, .endsWithProbeError, .isRenewed, .isFirst]
    }

    /// The maximum time for which a leader keeps a `WaitOrder` pending.
    static let holdMillisecondsMax: UInt64 = 60_000

    var group: GroupID
    var claim: ClaimStamp
    /// When the client began to wait, in microseconds since 1970.
    var since: UInt64
    var holdMilliseconds: UInt64
    var flags: Flags
    var sources: [BlockingRequest.Source]
    var writers: Writers?

    var id: WaiterID { WaiterID(client: claim.client, group: group) }
}

/// A leader's answer to a `WaitOrder`.
///
/// If the call to the leader fails and no answer arrives, the leader may still have popped an element.
enum WaitAnswer: Sendable, Equatable {
    /// No element was taken.
    case nothing
    /// No element was taken, because this node is not the leader for all the keys.
    case elsewhere
    /// One of the keys has an element for the client.
    case signal
    /// The command's own reply.
    case reply(Result<OwnedReply, ServiceError>)
}

extension WaitOrder {
    var encoded: [UInt8] {
        var bytes = [flags.union(writers == nil ? [] : .hasWriters).rawValue]
        bytes.append(varint: UInt64(group.rawValue))
        claim.append(to: &bytes)
        bytes.append(varint: since)
        bytes.append(varint: holdMilliseconds)
        writers?.append(to: &bytes)
        for source in sources {
            bytes.append(lengthPrefixed: source.key)
            bytes.append(lengthPrefixed: source.probe)
            bytes.append(lengthPrefixed: source.take)
        }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(payload, Self.read) }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> WaitOrder {
        var flags = Flags(rawValue: try reader.readByte())
        let hasWriters = flags.remove(.hasWriters) != nil
        var order = WaitOrder(
            group: GroupID(try reader.readVarint(as: UInt32.self)),
            claim: try ClaimStamp(&reader),
            since: try reader.readVarint(),
            holdMilliseconds: try reader.readVarint(),
            flags: flags,
            sources: []
        )
        if hasWriters { order.writers = try Writers(&reader) }
        while !reader.isAtEnd, order.sources.count < BlockingRequest.sourcesMax {
            let (key, probe, take) = (
                try reader.readLengthPrefixed(), try reader.readLengthPrefixed(), try reader.readLengthPrefixed()
            )
            // Most of these requests never run, so `RequestBatch(waiting:_:)` validates the rest of their bytes.
            let operation = take.first.flatMap { Operation(rawValue: $0) }
            guard probe.first == Operation.collectionRead.rawValue,
                operation == .collectionRead || operation == .collectionWrite || operation == .across
            else { throw .invalid(offset: reader.offset, what: "a request that cannot wait") }
            order.sources.append(BlockingRequest.Source(key: Array(key), probe: Array(probe), take: Array(take)))
        }
        guard flags.isSubset(of: .known), !order.sources.isEmpty, order.holdMilliseconds <= holdMillisecondsMax,
            order.since < 1 << 63
        else { throw .invalid(offset: 0, what: "an impossible wait") }
        return order
    }
}

extension WaitAnswer {
    var encoded: [UInt8] {
        switch self {
        case .nothing: return [0]
        case .elsewhere: return [1]
        case .signal: return [2]
        case .reply(let result):
            var bytes: [UInt8] = [3]
            switch result {
            case .success(let reply): reply.lend { ReplyFormat.append($0, tag: 0, to: &bytes) }
            case .failure(let error): ReplyFormat.append(.failed(error), tag: 0, to: &bytes)
            }
            return bytes
        }
    }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            let kind = try reader.readByte()
            guard kind >= 3 else { return [.nothing, .elsewhere, .signal][Int(kind)] }
            var answer: WaitAnswer?
            try ReplyFormat.decode(try reader.readBytes(reader.remaining)) { _, reply in
                if let error = reply.error {
                    answer = .reply(.failure(error))
                } else {
                    answer = .reply(.success(OwnedReply(copying: reply)))
                }
            }
            guard kind == 3, let answer else { throw .invalid(offset: 0, what: "the answer \(kind) to a wait") }
            return answer
        }
    }
}

extension BlockingRequest.Source {
    /// Whether the command consumes the element that it finds, unlike XREAD.
    var consumes: Bool { take.first != Operation.collectionRead.rawValue }
}

extension RequestBatch {
    /// A batch of a blocked client's encoded probes or commands, tagged with their positions; nil if one is malformed.
    init?(waiting requests: [[UInt8]], _ consistency: Consistency) {
        self.init()
        for (index, request) in requests.enumerated() {
            try? request.withUnsafeBytes {
                try append(encoded: $0, tag: UInt64(index), consistency: consistency, joinsPrevious: false)
            }
        }
        if items.count < requests.count { return nil }
    }
}

extension CollectionCommand {
    init?(ofProbe probe: [UInt8]) {
        let command = probe.withUnsafeBytes { bytes -> CollectionCommand? in
            if case .collection(let read) = try? Request(bytes, from: .logged).body { read.command } else { nil }
        }
        guard let command else { return nil }
        self = command
    }
}

extension ServiceError {
    static let malformedWait = ServiceError(
        .internalError,
        "the leader cannot decode the blocking command, so nothing was done; check that all nodes run the same version"
    )
}
