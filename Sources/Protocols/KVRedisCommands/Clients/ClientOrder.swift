import KVBase
import Synchronization

// The questions and answers of the service `clients`. docs/formats/peer-call.md
//
//   question   u8 0 list · choice | u8 1 kill · choice | u8 2 find · choice | u8 3 unblock · choice · u8 is error
//              | u8 4 pause · u8 scope · varint milliseconds | u8 5 invalidate · choice · list of invalidations
//   answer     varint count · u8 is denied · text lines

/// The filters of CLIENT KILL and CLIENT LIST; a connection must match all of them.
struct ClientChoice: Equatable, Sendable {
    enum Kind: UInt8 {
        case any, normal, pubsub
        /// A master or a replica, of which kv has none.
        case replication
    }

    /// The wanted ids; empty for all.
    var ids: Set<UInt64> = []
    var kind = Kind.any
    var address: String?
    var localAddress: String?
    var user: String?
    var ageSecondsMin: UInt64 = 0
    /// The id of a client that never matches; 0 for none.
    var spared: UInt64 = 0

    func includes(_ info: ClientInfo, now: UInt64) -> Bool {
        guard ids.isEmpty || ids.contains(info.id), info.id != spared,
            (now - min(now, info.connectedAt)) / 1_000 >= ageSecondsMin,
            address ?? info.remoteAddress == info.remoteAddress, localAddress ?? info.localAddress == info.localAddress
        else { return false }
        return info.names.withLock {
            !$0.isKilled && user ?? $0.user == $0.user
                && (kind == .any || kind == ($0.listening.isSubscriber ? .pubsub : .normal))
        }
    }

    fileprivate func append(to bytes: inout [UInt8]) {
        bytes.append(fields: ids.ordered(), kind.rawValue, ageSecondsMin, spared)
        for text in [address, localAddress, user] {
            bytes.append(fields: text != nil)
            if let text { bytes.append(text: text) }
        }
    }

    fileprivate static func read(_ reader: inout ByteReader) throws(DecodingError) -> ClientChoice {
        var choice = ClientChoice()
        for _ in 0..<(try reader.readListCount()) { choice.ids.insert(try reader.readVarint()) }
        guard let kind = Kind(rawValue: try reader.readByte()) else {
            throw .invalid(offset: reader.offset - 1, what: "a kind of client")
        }
        (choice.kind, choice.ageSecondsMin, choice.spared) = (kind, try reader.readVarint(), try reader.readVarint())
        for field in [\ClientChoice.address, \.localAddress, \.user] where try reader.readFlag() {
            choice[keyPath: field] = try reader.readText()
        }
        return choice
    }
}

/// The work that a CLIENT command needs from each node.
enum ClientOrder: Equatable, Sendable {
    case list(ClientChoice)
    case kill(ClientChoice)
    /// Looks for the target of REDIRECT, which must belong to the choice's user, if it has one.
    case find(ClientChoice)
    /// Unblocks a client, which must belong to the choice's user, if it has one.
    case unblock(ClientChoice, isError: Bool)
    /// Begins a pause; the scope `none` ends it.
    case pause(ClientPause.Scope, milliseconds: Int64)
    /// Delivers invalidations to the target of REDIRECT.
    case invalidate(ClientChoice, [Invalidation])

    /// Longer pauses are cut to a year, so that a deadline cannot overflow.
    static let pauseMillisecondsMax: Int64 = 365 * 86_400_000

    /// The id of the only client that the order concerns; nil if it may concern several.
    var target: UInt64? {
        switch self {
        case .list(let choice), .kill(let choice), .find(let choice), .unblock(let choice, _),
            .invalidate(let choice, _):
            choice.ids.count == 1 ? choice.ids.first : nil
        case .pause: nil
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        func begin(_ tag: UInt8, _ choice: ClientChoice) {
            bytes.append(tag)
            choice.append(to: &bytes)
        }
        switch self {
        case .list(let choice): begin(0, choice)
        case .kill(let choice): begin(1, choice)
        case .find(let choice): begin(2, choice)
        case .unblock(let choice, let isError):
            begin(3, choice)
            bytes.append(fields: isError)
        case .pause(let scope, let milliseconds): bytes.append(fields: UInt8(4), scope.rawValue, UInt64(milliseconds))
        case .invalidate(let choice, let invalidations):
            begin(5, choice)
            bytes.append(list: invalidations) { bytes, invalidation in
                if case .keys(let keys) = invalidation { bytes.append(fields: true, keys) } else { bytes.append(0) }
            }
        }
        return bytes
    }

    init(decoding bytes: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(bytes, Self.read) }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> ClientOrder {
        switch try reader.readByte() {
        case 0: return .list(try .read(&reader))
        case 1: return .kill(try .read(&reader))
        case 2: return .find(try .read(&reader))
        case 3: return .unblock(try .read(&reader), isError: try reader.readFlag())
        case 4:
            let (scope, milliseconds) = (ClientPause.Scope(rawValue: try reader.readByte()), try reader.readVarint())
            guard let scope, milliseconds <= pauseMillisecondsMax else { throw .invalid(offset: 1, what: "a pause") }
            return .pause(scope, milliseconds: Int64(milliseconds))
        case 5:
            let choice = try ClientChoice.read(&reader)
            var invalidations: [Invalidation] = []
            for _ in 0..<(try reader.readListCount()) { invalidations.append(try readInvalidation(&reader)) }
            return .invalidate(choice, invalidations)
        case let tag: throw .invalid(offset: 0, what: "the order \(tag) about clients")
        }
    }

    private static func readInvalidation(_ reader: inout ByteReader) throws(DecodingError) -> Invalidation {
        guard try reader.readFlag() else { return .all }
        var keys: [[UInt8]] = []
        for _ in 0..<(try reader.readListCount()) { keys.append(Array(try reader.readLengthPrefixed())) }
        return .keys(keys)
    }
}

/// The outcome of a `ClientOrder` at one node, or at several.
struct ClientAnswer: Equatable, Sendable {
    /// The number of clients that the order has reached.
    var count = 0
    /// Whether the order's target belongs to another user.
    var isDenied = false
    /// The lines of CLIENT LIST.
    var lines = ""
    /// A node that has one of the clients; it is not sent.
    var node: NodeID?

    var hasFoundClient: Bool { count > 0 || isDenied }
    var encoded: [UInt8] { [UInt8](fields: count, isDenied, lines) }

    mutating func add(_ other: ClientAnswer) {
        (count, isDenied, node) = (count + other.count, isDenied || other.isDenied, node ?? other.node)
        lines += other.lines
    }

    static func decode(_ bytes: [UInt8], from node: NodeID) throws(DecodingError) -> ClientAnswer {
        try ByteReader.decode(bytes) { reader throws(DecodingError) in
            let count = Int(try reader.readVarint(as: UInt32.self))
            let (isDenied, lines) = (try reader.readFlag(), try reader.readText())
            return ClientAnswer(count: count, isDenied: isDenied, lines: lines, node: count > 0 ? node : nil)
        }
    }
}
