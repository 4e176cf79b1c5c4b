package import KVBase

/// A group's manifest: its tablets, its log's truncation point and its membership.
///
/// Each record holds the whole state as tag-length-value fields, and the last complete record counts.
/// A reader skips unknown odd tags and refuses unknown even ones. See docs/formats/group-manifest.md.
///
///      2  membership (GroupMembership)           varint index · bytes
///      4  truncation point                       varint index · varint term
///      6  tablet, once for each                  varint shard · varint epoch · varint number
///      8  next tablet number                     varint
///     10  dropped shard, once for each           varint shard · varint epoch · varint index
///     12  highest epoch seen, once for each      varint shard · varint epoch
///     14  installed                             varint index
///     16  own replica, if not 0                 varint replica
///     17  the file is padded                    nothing
///     19  versions continue, once recovered      varint index · varint microseconds since 1970
///     21  logged time, if not 0                 varint milliseconds since 1970
///     23  start of a term, once for each         varint term · varint index · varint milliseconds since 1970
///     30  recovered with placement on           varint lowest new replica · varint term
package struct GroupManifestState: Equatable, Sendable {
    /// A tablet's directory.
    package struct TabletName: Hashable, Sendable {
        package var shard: ShardID
        /// The shard's epoch when the tablet was created.
        package var epoch: Epoch
        /// A serial number that is never reused for another tablet directory of this group.
        package var number: UInt64

        package init(shard: ShardID, epoch: Epoch, number: UInt64) {
            self.shard = shard
            self.epoch = epoch
            self.number = number
        }

        /// The directory's name.
        package var directory: String { "\(shard)-\(epoch)-\(number)" }
    }

    /// A shard that left the group.
    package struct Dropped: Equatable, Sendable {
        /// The shard's last epoch in this group.
        package var epoch: Epoch
        /// The log index at which the shard left.
        package var index: LogIndex
    }

    /// The encoded `GroupMembership`.
    package var membership: [UInt8] = []
    /// The index of the entry that set `membership`.
    package var membershipIndex: LogIndex = 0
    /// The index through which all entries are durable in the tablets, so that recovery does not need them.
    package var truncatedIndex: LogIndex = 0
    /// The term of the entry at `truncatedIndex`.
    package var truncatedTerm: Term = 0
    /// The group's logged time when the truncation point last moved or a tablet arrived, in milliseconds since 1970.
    ///
    /// The times in the tablets' marks may be earlier, because entries for frozen or absent shards do not advance them.
    package var loggedTime: UInt64 = 0
    /// As far as this replica had applied them at `loggedTime`, so that a replay can continue both.
    package var termStarts = TermStarts()
    /// The index of the last installed snapshot.
    ///
    /// If the log ends before this index, the snapshot has superseded the log, and no entries were lost.
    package var installedIndex: LogIndex = 0
    /// The id of this node's replica, or 0 if the replica still uses the id from the group's initial membership.
    package var replica: UInt64 = 0
    /// After a recovery: the log index at which key versions jump to `versionsFrom`.
    ///
    /// The jump skips any versions that the lost replicas may have issued.
    package var versionsIndex: LogIndex = 0
    /// The value from which key versions continue after a recovery.
    ///
    /// It is the time of the recovery, in microseconds since 1970.
    package var versionsFrom: UInt64 = 0
    /// The lowest replica id from which messages are accepted.
    ///
    /// A recovery sets this value if placement is on.
    package var peerReplicaMin: UInt64 = 0
    /// The term in which this replica resumed after its group was recovered.
    ///
    /// It is 0 if there was no recovery, or if the cluster does not use placement.
    package var recoveryTerm: Term = 0
    /// Whether the manifest file is padded, so that its size reveals truncation (`LogFormat.isPadded`).
    package var isFilePadded = false
    /// The tablets that are in use.
    ///
    /// A tablet directory that is not listed here is obsolete.
    package var tablets: [TabletName] = []
    package var nextNumber: UInt64 = 1
    /// The shards that have left this group.
    package var dropped: [ShardID: Dropped] = [:]
    /// The highest epoch seen for each shard.
    package var highestEpoch: [ShardID: Epoch] = [:]

    package init() {}

    private enum Tag {
        static let membership: UInt64 = 2
        static let truncation: UInt64 = 4
        static let tablet: UInt64 = 6
        static let nextNumber: UInt64 = 8
        static let dropped: UInt64 = 10
        static let highestEpoch: UInt64 = 12
        static let installed: UInt64 = 14
        static let replica: UInt64 = 16
        static let filePadded: UInt64 = 17
        static let versions: UInt64 = 19
        static let loggedTime: UInt64 = 21
        static let termStart: UInt64 = 23
        static let recovery: UInt64 = 30
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        func field(_ tag: UInt64, _ numbers: [UInt64], _ rest: [UInt8] = []) {
            var content: [UInt8] = []
            for number in numbers { content.append(varint: number) }
            bytes.append(varint: tag)
            bytes.append(lengthPrefixed: content + rest)
        }
        field(Tag.membership, [membershipIndex], membership)
        field(Tag.truncation, [truncatedIndex, truncatedTerm])
        for tablet in tablets {
            field(Tag.tablet, [UInt64(tablet.shard.rawValue), tablet.epoch.rawValue, tablet.number])
        }
        field(Tag.nextNumber, [nextNumber])
        for (shard, drop) in dropped.ordered(by: { $0.key < $1.key }) {
            field(Tag.dropped, [UInt64(shard.rawValue), drop.epoch.rawValue, drop.index])
        }
        for (shard, epoch) in highestEpoch.ordered(by: { $0.key < $1.key }) {
            field(Tag.highestEpoch, [UInt64(shard.rawValue), epoch.rawValue])
        }
        field(Tag.installed, [installedIndex])
        if replica != 0 { field(Tag.replica, [replica]) }
        if isFilePadded { field(Tag.filePadded, []) }
        if versionsIndex != 0 { field(Tag.versions, [versionsIndex, versionsFrom]) }
        if loggedTime != 0 { field(Tag.loggedTime, [loggedTime]) }
        for start in termStarts.starts {
            field(Tag.termStart, start.numbers)
        }
        if recoveryTerm != 0 { field(Tag.recovery, [peerReplicaMin, recoveryTerm]) }
        return bytes
    }

    /// Decodes a record.
    /// - Throws: if the bytes are malformed.
    package init(_ bytes: UnsafeRawBufferPointer) throws(DecodingError) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let start = reader.offset
            let tag = try reader.readVarint()
            var field = ByteReader(try reader.readLengthPrefixed())
            switch tag {
            case Tag.membership:
                membershipIndex = try field.readVarint()
                membership = Array(try field.readBytes(field.remaining))
            case Tag.truncation:
                truncatedIndex = try field.readVarint()
                truncatedTerm = try field.readVarint()
            case Tag.tablet:
                tablets.append(
                    TabletName(
                        shard: try Self.shard(&field),
                        epoch: Epoch(try field.readVarint()),
                        number: try field.readVarint()
                    )
                )
            case Tag.nextNumber: nextNumber = try field.readVarint()
            case Tag.dropped:
                dropped[try Self.shard(&field)] = Dropped(
                    epoch: Epoch(try field.readVarint()),
                    index: try field.readVarint()
                )
            case Tag.installed: installedIndex = try field.readVarint()
            case Tag.replica: replica = try field.readVarint()
            case Tag.filePadded: isFilePadded = true
            case Tag.versions:
                versionsIndex = try field.readVarint()
                versionsFrom = try field.readVarint()
            case Tag.loggedTime: loggedTime = try field.readVarint()
            case Tag.termStart:
                let (term, index, time) = (try field.readVarint(), try field.readVarint(), try field.readVarint())
                termStarts.add(.init(term: term, index: index, time: time, previousTime: try field.readVarint()))
            case Tag.recovery:
                peerReplicaMin = try field.readVarint()
                recoveryTerm = try field.readVarint()
            case Tag.highestEpoch: highestEpoch[try Self.shard(&field)] = Epoch(try field.readVarint())
            default:
                guard tag % 2 == 1 else {
                    throw .invalid(offset: start, what: "group manifest field \(tag); a newer version wrote it")
                }
            }
        }
    }

    private static func shard(_ reader: inout ByteReader) throws(DecodingError) -> ShardID {
        let start = reader.offset
        let number = try reader.readVarint()
        guard let shard = UInt32(exactly: number) else { throw .invalid(offset: start, what: "shard \(number)") }
        return ShardID(shard)
    }
}
