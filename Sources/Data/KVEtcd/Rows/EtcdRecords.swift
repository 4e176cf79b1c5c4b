import KVBase

// The values of a keyspace's rows. docs/formats/etcd.md

/// A revision, and a position among its changes.
package struct EtcdPlace: Comparable, Hashable, Sendable {
    package var revision: Int64
    package var position: UInt32

    package init(_ revision: Int64, _ position: UInt32 = 0) { (self.revision, self.position) = (revision, position) }

    init(_ reader: inout ByteReader) throws {
        self.init(try reader.readCount(), UInt32(clamping: try reader.readVarint()))
    }

    package static func < (a: Self, b: Self) -> Bool { (a.revision, a.position) < (b.revision, b.position) }

    func encode(into bytes: inout [UInt8]) { bytes.append(numbers: revision, Int64(position)) }
}

/// One version of a key, without its value.
package struct EtcdHead: Equatable, Sendable {
    /// The change that wrote this version, and holds its value.
    package var place = EtcdPlace(0)
    package var createRevision: Int64 = 0
    package var version: Int64 = 0
    package var lease: Int64 = 0
    package var valueBytes = 0

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(32)
        place.encode(into: &bytes)
        bytes.append(numbers: createRevision, version, lease, Int64(valueBytes))
        return bytes
    }
}

extension EtcdHead {
    init(_ reader: inout ByteReader) throws {
        (place, createRevision, version) = (try EtcdPlace(&reader), try reader.readCount(), try reader.readCount())
        (lease, valueBytes) = (try reader.readNumber(), Int(try reader.readCount()))
    }
}

/// A put or a deletion of one key.
package struct EtcdChange: Equatable, Sendable {
    package var key: [UInt8]
    /// Nil for a deletion.
    package var head: EtcdHead?
    package var previous: EtcdHead?

    func encoded(value: ArraySlice<UInt8>) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(key.count + value.count + 72)
        bytes.append(flags: head != nil, previous != nil)
        bytes.append(lengthPrefixed: key)
        if let head { bytes += head.encoded }
        if let previous { bytes += previous.encoded }
        bytes += value
        return bytes
    }

    /// Replaces `bytes` with the encoding of a deletion; `previous` is an encoded head.
    static func write(deletionOf key: UnsafeRawBufferPointer, previous: UnsafeRawBufferPointer, to bytes: inout [UInt8])
    {
        bytes.removeAll(keepingCapacity: true)
        bytes.append(flags: false, true)
        bytes.append(lengthPrefixed: key)
        bytes.append(contentsOf: previous)
    }
}

extension EtcdChange {
    /// Reads the change and skips its value.
    init(_ reader: inout ByteReader) throws {
        let flags = try reader.readFlags(count: 2)
        key = try reader.readCopy()
        if flags & 1 != 0 { head = try EtcdHead(&reader) }
        if flags & 2 != 0 { previous = try EtcdHead(&reader) }
        _ = try reader.readBytes(head?.valueBytes ?? 0)
    }
}

package struct EtcdLease: Equatable, Sendable {
    package var seconds: Int64
    /// The number of the last grant or renewal, which is unique in the keyspace.
    package var renewal: Int64 = 0
    package var keyCount: Int64 = 0
    package var keyBytes: Int64 = 0

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(numbers: seconds, renewal, keyCount, keyBytes)
        return bytes
    }
}

extension EtcdLease {
    init(_ reader: inout ByteReader) throws {
        (seconds, renewal) = (try reader.readCount(), try reader.readCount())
        (keyCount, keyBytes) = (try reader.readCount(), try reader.readCount())
        guard EtcdLimits.leaseSeconds.contains(seconds) else { throw reader.invalid("a lease of \(seconds) seconds") }
    }
}

/// A keyspace's counters; the defaults describe an unused keyspace.
package struct EtcdState: Equatable, Sendable {
    package var revision: Int64 = 1
    /// The oldest revision that clients may ask for; as in etcd, it is -1 before the first compaction.
    package var compacted: Int64 = -1
    /// The first change whose previous version has not been deleted yet.
    package var collected = EtcdPlace(1)
    /// The revision to which the last restore, recovery or import jumped.
    package var origin: Int64 = 1
    package var keyCount: Int64 = 0
    /// The length of the live keys and their values.
    package var liveBytes: Int64 = 0
    /// The length of the keys and values of all stored changes.
    package var storedBytes: Int64 = 0
    package var leaseCount: Int64 = 0
    package var lastRenewal: Int64 = 0
    /// The id of the last import; 0 if there was none.
    package var importID: Int64 = 0
    package var isImporting = false

    package init() {}

    init(unusedAt first: Int64) { if first > revision { jump(to: first) } }

    init(_ reader: inout ByteReader) throws {
        collected = try EtcdPlace(&reader)
        (revision, compacted, origin) = (try reader.readCount(), try reader.readCount() - 1, try reader.readCount())
        (keyCount, liveBytes, storedBytes) = (try reader.readCount(), try reader.readCount(), try reader.readCount())
        (leaseCount, lastRenewal) = (try reader.readCount(), try reader.readCount())
        (importID, isImporting) = (try reader.readNumber(), try reader.readFlag())
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(64)
        collected.encode(into: &bytes)
        bytes.append(numbers: revision, compacted + 1, origin, keyCount, liveBytes, storedBytes)
        bytes.append(numbers: leaseCount, lastRenewal, importID, isImporting ? 1 : 0)
        return bytes
    }

    /// Whether the keyspace has neither keys, leases nor a history, and so accepts an import.
    package var isUnused: Bool { revision == origin && keyCount == 0 && leaseCount == 0 && importID == 0 }

    /// Whether compacted versions are still stored.
    package var hasGarbage: Bool { collected.revision < compacted }

    /// The first revision from which all events can still be read.
    var oldestEvents: Int64 { max(origin, collected.revision + (collected.position > 0 ? 1 : 0)) }

    /// Jumps to a much higher revision, so that clients with any earlier revision must list the keys again.
    package mutating func jump(to next: Int64) { (revision, compacted, origin) = (next, next, next) }
}
