import KVBase

/// Compacted versions that the leader has found, and that each replica deletes without reading anything.
package struct EtcdGarbage: Equatable, Sendable {
    private struct Version: Equatable {
        let key: [UInt8]
        let place: EtcdPlace
        /// The change that replaced this version; if it is a deletion, its row is removed too.
        let end: EtcdPlace
        let isDeleted: Bool
    }

    private static let keyBytesMax = 512 << 10
    private static let readBytesMax = 16 << 20

    package let start: EtcdPlace
    package private(set) var end: EtcdPlace
    private var freedBytes: Int64 = 0
    private var versions: [Version] = []

    /// Finds up to `count` old versions, by reading the uncollected changes below a compacted revision.
    ///
    /// Each such change makes the version that it replaced garbage. The changes at the compacted revision itself are
    /// not collected, because a watch may start there.
    package init(in view: EtcdView, below revision: Int64, count: Int) throws {
        let excess: Int64 = view.plantedBugs.contains(.collectsCompactedRevision) ? 1 : 0
        start = view.state.collected
        end = max(start, EtcdPlace(min(revision, view.state.compacted) + excess))
        // If `storedBytes` equals `liveBytes`, no old version is stored.
        guard start < end, view.state.storedBytes > view.state.liveBytes else { return }
        let cursor = try view.rows.cursor(from: view.format.change(start), below: view.format.change(end))
        var (keyBytes, readBytes) = (0, 0)
        while case .change(let place, let change) = try cursor.decodedRow() {
            guard versions.count < count, keyBytes < Self.keyBytesMax, readBytes < Self.readBytesMax else {
                end = place
                return
            }
            if let previous = change.previous {
                let isDeleted = change.head == nil
                versions.append(Version(key: change.key, place: previous.place, end: place, isDeleted: isDeleted))
                freedBytes += Int64(change.key.count * (isDeleted ? 2 : 1) + previous.valueBytes)
            }
            keyBytes += change.key.count
            readBytes += EtcdView.keyOverheadBytes + (change.head?.valueBytes ?? 0)
            try cursor.next()
        }
    }

    /// Deletes the versions, unless a command from another leader has advanced the collection in the meantime.
    func remove(from rows: StagedEtcdRows, _ view: EtcdView) {
        guard view.state.collected == start, freedBytes <= view.state.storedBytes else { return }
        for version in versions {
            rows.write(view.format.old(version.key, end: version.end.revision), nil)
            rows.write(view.format.change(version.place), nil)
            if version.isDeleted { rows.write(view.format.change(version.end), nil) }
        }
        view.state.collected = end
        view.state.storedBytes -= freedBytes
    }

    func encode(into bytes: inout [UInt8]) {
        start.encode(into: &bytes)
        end.encode(into: &bytes)
        bytes.append(number: freedBytes)
        bytes.append(list: versions) { bytes, version in
            bytes.append(lengthPrefixed: version.key)
            version.place.encode(into: &bytes)
            version.end.encode(into: &bytes)
            bytes.append(flags: version.isDeleted)
        }
    }

    init(_ reader: inout ByteReader) throws {
        (start, end, freedBytes) = (try EtcdPlace(&reader), try EtcdPlace(&reader), try reader.readCount())
        versions = try reader.readList {
            let key = try $0.readCopy()
            guard key.count <= EtcdLimits.keyBytesMax else { throw $0.invalid("a key of \(key.count) bytes") }
            return try Version(key: key, place: EtcdPlace(&$0), end: EtcdPlace(&$0), isDeleted: $0.readFlag())
        }
    }
}
