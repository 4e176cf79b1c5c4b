package import KVBase

//   varint time · varint revision · u64 secret · varint parts · varint length · repeated: varint length · request

/// The writes of one round in one shard.
///
/// It holds commands, not rows, so versions, events and the change history are produced as for any other write. The
/// commands reproduce the coordinator's results, because their slots were locked and all other inputs are stored here.
package struct WriteSet: Sendable, Equatable {
    /// The shard's logged time and revision with which the coordinator ran the commands.
    package var time: UInt64
    package var revision: UInt64
    package var secret: UInt64
    /// How many `part` commands have stored the requests in the shard; if any have, `requests` is empty.
    package var partCount: UInt32 = 0
    /// The encoded requests, each prefixed with its length.
    package var requests: [UInt8] = []

    package init(time: UInt64, revision: UInt64, secret: UInt64) {
        (self.time, self.revision, self.secret) = (time, revision, secret)
    }

    /// Decodes a write set that is preceded by a byte that says whether there is one.
    package static func read(_ reader: inout ByteReader) throws(DecodingError) -> WriteSet? {
        guard try reader.readByte() != 0 else { return nil }
        var set = WriteSet(
            time: try reader.readVarint(),
            revision: try reader.readVarint(),
            secret: try reader.readLittleEndian()
        )
        (set.partCount, set.requests) = (try reader.readVarint32(), try reader.readCopy())
        return set
    }

    static func append(_ set: WriteSet?, to bytes: inout [UInt8]) {
        guard let set else { return bytes.append(0) }
        bytes.append(1)
        bytes.append(varint: set.time)
        bytes.append(varint: set.revision)
        bytes.append(littleEndian: set.secret)
        bytes.append(varint: UInt64(set.partCount))
        bytes.append(lengthPrefixed: set.requests)
    }
}

/// Inputs that commands had when they were tried on an overlay, and must have again when they are applied.
struct TrialInputs {
    /// The random seed; nil means the shard's chained hash.
    var secret: UInt64?
    /// See `CommandContext.revisionOrigin`.
    var revisionOrigin: UInt64 = 0
    /// How many revision numbers the writes to other slots have used since the commands were tried.
    var revisionsSince: UInt64 = 0
}
