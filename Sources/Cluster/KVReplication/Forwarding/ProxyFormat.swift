package import KVBase
package import KVRequests

// The format of `ProxiedRequests.payload` and `ProxiedReplies.payload`. docs/formats/proxy.md
//
//   requests   repeated: u8 flags [· u32 connection] [· writers] · varint length · request (docs/formats/request.md)
//              flags: bits 0…1 consistency · bit 2 joins the previous request · bit 3 has a connection
//              · bit 4 has writers
//   replies    those of ReplyFormat
//
// A reply's tag is the index of its request in the batch, from 0. A reply with `positionTag` answers no request. It gives
// the position of the reads that follow it in the payload: the index as its version, and the group as its integer.

package enum ProxyFormat {
    /// The size limit of a payload, in bytes; further requests go into the next payload.
    package static let payloadBytesMax = Limits.entryBytesMax
    /// The maximum total size of the replies to one batch of requests, in bytes.
    ///
    /// `IncomingProxy` decides when the limit applies. A reply that would exceed it is replaced by an error, which for
    /// a write is "outcome unknown".
    package static let repliesBytesMax = 48 << 20
    /// The size at which a payload of replies is full, in bytes; a single reply may be larger.
    package static let repliesPayloadBytes = 1 << 20
    /// The maximum size of a request's flags, connection and length.
    package static let overheadBytesMax = 1 + 4 + 5

    /// No batch has this many requests.
    static let positionTag: UInt64 = 1 << 27
    static let consistencyMask: UInt8 = 3
    static let joinsPrevious: UInt8 = 4
    static let hasConnection: UInt8 = 8
    static let hasWriters: UInt8 = 16
    static let knownRequestFlags: UInt8 = 31

    /// Appends an item of a batch to a payload of requests.
    ///
    /// A `connection` also holds for the following requests, and 0 means none. For `writers`, the receiver must
    /// speak the version `PeerProtocol.writers`.
    package static func append(
        _ item: RequestBatch.Item,
        of batch: borrowing RequestBatch,
        connection: UInt32? = nil,
        writers: Writers? = nil,
        to payload: inout [UInt8]
    ) {
        let flags =
            item.consistency.rawValue | (item.joinsPrevious ? joinsPrevious : 0) | (writers == nil ? 0 : hasWriters)
        payload.append(connection == nil ? flags : flags | hasConnection)
        if let connection { payload.append(littleEndian: connection) }
        writers?.append(to: &payload)
        let range = Int(item.offset)..<Int(item.offset) + Int(item.length)
        batch.bytes.withUnsafeBytes { payload.append(lengthPrefixed: UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// Decodes a payload of requests into a batch, with the tags 0, 1, 2 and so on.
    ///
    /// - Returns: the connections that sent the requests.
    /// - Throws: at the first malformed request or internal operation. The batch keeps the earlier requests.
    @discardableResult
    package static func decodeRequests(
        _ payload: UnsafeRawBufferPointer,
        into batch: inout RequestBatch
    ) throws(DecodingError) -> ForwardedConnections {
        var (reader, connections) = (ByteReader(payload), ForwardedConnections())
        var tag: UInt64 = 0
        while !reader.isAtEnd {
            let start = reader.offset
            let flags = try reader.readByte()
            guard flags & ~knownRequestFlags == 0, let consistency = Consistency(rawValue: flags & consistencyMask),
                tag > 0 || flags & joinsPrevious == 0
            else { throw .invalid(offset: start, what: "request flags \(flags)") }
            if flags & hasConnection != 0 { connections.note(try reader.readLittleEndian(), from: tag) }
            if flags & hasWriters != 0 { connections.note(try Writers(&reader), of: tag) }
            let request = try reader.readLengthPrefixed()
            try batch.append(
                encoded: request,
                tag: tag,
                consistency: consistency,
                joinsPrevious: flags & joinsPrevious != 0
            )
            if flags & hasConnection != 0, batch.items.last?.isWrite == false { connections.noteNamedRead(tag) }
            tag += 1
        }
        return connections
    }

    /// Appends a reply to a payload of replies.
    package static func append(_ reply: borrowing Reply, tag: UInt64, to payload: inout [UInt8]) {
        ReplyFormat.append(reply, tag: tag, to: &payload)
    }

    /// Appends the position of the replies that follow.
    package static func append(_ position: ReadPosition, to payload: inout [UInt8]) {
        let reply = Reply(.done, version: position.index, integer: Int64(position.group.rawValue))
        ReplyFormat.append(reply, tag: positionTag, to: &payload)
    }

    /// Calls `body` with each reply, as a view into the payload, and with the last position before it.
    ///
    /// - Throws: at the first malformed reply, after delivering the earlier ones.
    package static func decodeReplies(
        _ payload: UnsafeRawBufferPointer,
        _ body: (_ tag: UInt64, _ reply: borrowing Reply, _ position: ReadPosition?) -> Void
    ) throws(DecodingError) {
        var position: ReadPosition?
        try ReplyFormat.decode(payload) { tag, reply in
            guard tag == positionTag else { return body(tag, reply, position) }
            position = ReadPosition(group: GroupID(UInt32(truncatingIfNeeded: reply.integer)), index: reply.version)
        }
    }
}
