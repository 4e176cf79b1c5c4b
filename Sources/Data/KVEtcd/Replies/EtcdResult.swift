import KVBase
package import KVRequests

/// A replica's answer to a command. docs/formats/etcd.md
package struct EtcdResult: Equatable, Sendable {
    /// The keyspace's revision after the command.
    package var revision: Int64 = 0
    package var compacted: Int64 = 0
    package var refusal: EtcdRefusal?
    /// etcd's response message, without its header.
    package var message: [UInt8] = []
    /// Extra data for the requesting node, in a form that depends on the command.
    var details: [UInt8] = []
    /// Counts a large result against the requesting node's reply budget; it is not encoded.
    package var charge: ReplyCharge?

    /// Encodes the result with `message` first, so that the message need not be copied.
    package consuming func encoded() -> [UInt8] {
        var bytes = exchange(&message, with: [])
        let messageBytes = UInt32(bytes.count)
        bytes.append(numbers: revision, compacted)
        bytes.append(refusal?.rawValue ?? 0)
        bytes.append(lengthPrefixed: details)
        bytes.append(littleEndian: messageBytes)
        return bytes
    }

    /// The answer to the command `state`.
    package func state() throws -> EtcdState { try details.decoded(EtcdState.init) }

    /// The answer to the command `events`.
    package func events() throws -> EtcdEventPage { try details.decoded(EtcdEventPage.init) }

    /// The lease that `timeToLive` found, if any.
    package func lease() throws -> EtcdLease? { details.isEmpty ? nil : try details.decoded(EtcdLease.init) }

    /// Completes the answer to `timeToLive`, which needs the leader's clock.
    package mutating func add(secondsLeft: Int64) { message.append(field: 3, secondsLeft) }
}

extension EtcdResult {
    package init(decoding bytes: UnsafeRawBufferPointer) throws {
        var last = ByteReader(bytes, at: max(0, bytes.count - 4))
        var reader = ByteReader(bytes)
        message = [UInt8](try reader.readBytes(Int(try last.readLittleEndian(UInt32.self))))
        (revision, compacted) = (try reader.readCount(), try reader.readNumber())
        let number = try reader.readByte()
        refusal = EtcdRefusal(rawValue: number)
        details = try reader.readCopy()
        guard number == 0 || refusal != nil, reader.remaining == 4 else { throw reader.invalid("an etcd result") }
    }
}
