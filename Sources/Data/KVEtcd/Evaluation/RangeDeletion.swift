import KVBase

/// The deletion of very many keys in one revision.
///
/// It leaves the same rows as a `KeyEditor`, but keeps only one flat list of the keys until the rows are written.
package struct RangeDeletion {
    /// The live rows to delete: from `start` up to, but not including, `end`.
    package let liveRows: (start: [UInt8], end: [UInt8])
    private(set) var count: Int64 = 0
    private let format: EtcdRowFormat
    private let revision: Int64
    /// Each deleted key and its encoded head, both after their lengths.
    private var versions: [UInt8] = []

    /// An upper bound on the size of the rows' keys and values, unless the keys have leases or zeros.
    package var rowBytes: Int { 2 * versions.count + 48 * Int(count) }

    /// Lists the keys, and updates the keyspace's state and leases.
    ///
    /// - Throws: `deletionTooLarge` if the list, the rows and their memtable would take over `bytesMax` bytes.
    init(of keys: EtcdKeyRange, bytesMax: Int64, _ view: EtcdView, _ rows: StagedEtcdRows) throws {
        let format = view.format
        (self.format, revision) = (format, view.state.revision + 1)
        liveRows = (format.live(keys.key), keys.limit.map(format.live) ?? format.end(.live))
        guard !keys.isEmpty else { return }
        let cursor = try rows.cursor(from: liveRows.start, below: liveRows.end)
        var (state, bytesLeft) = (view.state, min(Int(bytesMax), EtcdLimits.deletionBytesMax))
        var leased: [Int64: (count: Int64, bytes: Int64)] = [:]
        while cursor.isValid {
            try cursor.withRow { row, encoded in
                let key = UnsafeRawBufferPointer(rebasing: row.dropFirst(EtcdRowFormat.headerBytes))
                let head = try encoded.decoded(EtcdHead.init)
                versions.append(lengthPrefixed: key)
                versions.append(lengthPrefixed: encoded)
                count += 1
                state.storedBytes += Int64(key.count)
                state.liveBytes -= Int64(key.count + head.valueBytes)
                bytesLeft -= 5 * key.count + 250
                guard head.lease != 0 else { return }
                let before = leased[head.lease] ?? (0, 0)
                leased[head.lease] = (before.count + 1, before.bytes + Int64(key.count))
                bytesLeft -= 2 * key.count + 150 + (before.count == 0 ? 500 : 0)
            }
            guard bytesLeft >= 0 else { throw EtcdRefusal.deletionTooLarge }
            try cursor.next()
        }
        for id in leased.keys.ordered() {
            guard var lease = try view.lease(id), let lost = leased[id] else { throw EtcdRefusal.leaseNotFound }
            (lease.keyCount, lease.keyBytes) = (lease.keyCount - lost.count, lease.keyBytes - lost.bytes)
            rows.write(format.lease(id), lease.encoded)
        }
        state.keyCount -= count
        if count > 0 { state.revision = revision }
        view.state = state
    }

    /// Lends each row to write, apart from the live rows; a row without a value must be deleted.
    ///
    /// The rows of one kind come together, because a memtable takes ascending keys fastest.
    package func forEachRow(_ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer?) -> Void) {
        var (row, value, position) = ([UInt8](), [UInt8](), UInt32(0))
        forEachVersion { key, head in
            guard let lease = try? head.decoded(EtcdHead.init).lease, lease != 0 else { return }
            format.attachment(Array(key), to: lease).withUnsafeBytes { body($0, nil) }
        }
        forEachVersion { key, head in
            format.write(old: key, end: revision, to: &row)
            row.withUnsafeBytes { body($0, head) }
        }
        forEachVersion { key, head in
            EtcdChange.write(deletionOf: key, previous: head, to: &value)
            format.change(EtcdPlace(revision, position)).withUnsafeBytes { row in
                value.withUnsafeBytes { body(row, $0) }
            }
            position += 1
        }
    }

    private func forEachVersion(_ body: (_ key: UnsafeRawBufferPointer, _ head: UnsafeRawBufferPointer) -> Void) {
        versions.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while !reader.isAtEnd, let key = try? reader.readLengthPrefixed(),
                let head = try? reader.readLengthPrefixed()
            {
                body(key, head)
            }
        }
    }
}
