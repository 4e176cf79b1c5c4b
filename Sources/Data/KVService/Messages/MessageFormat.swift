package import KVBase
import KVRequests

// The records that nodes exchange for pub/sub (docs/formats/peer-call.md, topic 50). The same encoding is used to queue
// messages for local event loops.

/// One item in a `MessageOutlet` queue.
///
/// Its buffers are valid only during the call that receives the record.
package enum MessageRecord {
    /// A message for a channel or a shard channel.
    case message(Subscription.Kind, channel: UnsafeRawBufferPointer, payload: UnsafeRawBufferPointer)
    /// Reports how many subscribers the sending node has for a subscription.
    case interest(Subscription, count: Int)
    /// The name of a key that has changed.
    case changed(UnsafeRawBufferPointer)
    /// Like `changed`, for the node of the client that has written the key.
    case written(UnsafeRawBufferPointer, by: UInt64)
    /// Any key may have changed.
    case allChanged
    case setting(KeyspaceSetting)
    /// Records were lost, so the receiver disconnects its subscribers.
    ///
    /// A peer resends all its subscriptions after this record.
    case restart

    private enum Tag: UInt8 {
        case message = 1
        case interest, changed, allChanged, setting, restart, written
    }

    package func append(to bytes: inout [UInt8]) {
        switch self {
        case .message(let kind, let channel, let payload):
            bytes.append(Tag.message.rawValue)
            bytes.append(kind.rawValue)
            bytes.append(lengthPrefixed: channel)
            bytes.append(lengthPrefixed: payload)
        case .interest(let subscription, let count):
            bytes += [Tag.interest.rawValue, subscription.kind.rawValue]
            bytes.append(lengthPrefixed: subscription.name)
            bytes.append(varint: UInt64(count))
        case .changed(let key):
            bytes.append(Tag.changed.rawValue)
            bytes.append(lengthPrefixed: key)
        case .written(let key, let client):
            bytes.append(Tag.written.rawValue)
            bytes.append(lengthPrefixed: key)
            bytes.append(varint: client)
        case .allChanged: bytes.append(Tag.allChanged.rawValue)
        case .setting(let setting):
            bytes.append(Tag.setting.rawValue)
            bytes.append(varint: setting.stamp)
            bytes.append(littleEndian: setting.flags.rawValue)
        case .restart: bytes.append(Tag.restart.rawValue)
        }
    }

    /// Whether a batch begins with a `.restart` record, and therefore does not depend on earlier batches.
    package static func beginsWithRestart(_ bytes: UnsafeRawBufferPointer) -> Bool {
        bytes.first == Tag.restart.rawValue
    }

    /// Visits the records of a batch, up to the first that is malformed.
    package static func read(_ bytes: UnsafeRawBufferPointer, _ body: (MessageRecord) -> Void) throws(DecodingError) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd { body(try MessageRecord(&reader)) }
    }

    private init(_ reader: inout ByteReader) throws(DecodingError) {
        let start = reader.offset
        let number = try reader.readByte()
        switch Tag(rawValue: number) {
        case .message:
            guard let kind = Subscription.Kind(rawValue: try reader.readByte()),
                kind == .channel || kind == .shardChannel
            else { throw .invalid(offset: start, what: "a message's kind of channel") }
            self = .message(kind, channel: try reader.readLengthPrefixed(), payload: try reader.readLengthPrefixed())
        case .interest:
            let kind = Subscription.Kind(rawValue: try reader.readByte())
            let (name, count) = (try reader.readLengthPrefixed(), try reader.readVarint())
            guard let kind, count <= UInt32.max, kind != .pattern || name.count <= GlobPattern.bytesMax else {
                throw .invalid(offset: start, what: "a subscription's kind, name or count")
            }
            self = .interest(Subscription(kind, Array(name)), count: Int(count))
        case .changed: self = .changed(try reader.readLengthPrefixed())
        case .written: self = .written(try reader.readLengthPrefixed(), by: try reader.readVarint())
        case .allChanged: self = .allChanged
        case .setting:
            let stamp = try reader.readVarint()
            let flags = KeyspaceFlags(rawValue: try reader.readLittleEndian(UInt16.self))
            guard stamp <= UInt64(Int64.max) else { throw .invalid(offset: start, what: "the stamp \(stamp)") }
            self = .setting(KeyspaceSetting(flags: flags, stamp: stamp))
        case .restart: self = .restart
        case nil: throw .invalid(offset: start, what: "message record \(number)")
        }
    }
}

/// A timestamped value of the `notify-keyspace-events` setting; all nodes adopt the most recent value.
package struct KeyspaceSetting: Sendable {
    var flags: KeyspaceFlags
    /// When CONFIG SET made this setting, in milliseconds since 1970.
    ///
    /// The value 0 marks a setting from the node's own configuration, which is never sent to other nodes.
    var stamp: UInt64

    func isNewer(than other: KeyspaceSetting) -> Bool { (stamp, flags.rawValue) > (other.stamp, other.flags.rawValue) }
}
