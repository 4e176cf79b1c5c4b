/// A row sampled from a table.
///
/// Each sample represents the same number of bytes, so large rows are sampled more often.
struct RowSample: Sendable {
    static let countPerTable = 64

    let key: [UInt8]
    /// The size of key and value.
    let size: Int
    /// The size of the key's newest entry in the same table, or 0 if that entry is a deletion.
    ///
    /// It can differ from `size`, because the sampled row may be an older version kept for a snapshot.
    let newestSize: Int
}

extension SSTableReader {
    /// Picks rows at even distances; deletions are left out.
    ///
    /// Also returns how many stored bytes it has read.
    func sampleRows() throws(StorageError) -> (samples: [RowSample], bytesRead: Int) {
        guard properties.separatedBytes > properties.dataBytes / 4 else { return try sampleByOffset() }
        // The offsets in the file say nothing about the sizes of the values in value files, so read every row.
        var samples: [RowSample] = []
        let bytes = properties.rawKeyBytes &+ properties.rawValueBytes &+ properties.separatedBytes
        let distance = Int(max(1, bytes / UInt64(RowSample.countPerTable)))
        var untilNext = distance / 2
        for block in 0..<blockCount {
            try forEachRow(inBlock: block) { bytes, sample in
                untilNext -= bytes
                while untilNext < 0, samples.count < RowSample.countPerTable {
                    if case let sample = sample(), sample.size > 0 { samples.append(sample) }
                    untilNext += distance
                }
            }
        }
        return (samples, Int(clamping: size))
    }

    private func sampleByOffset() throws(StorageError) -> (samples: [RowSample], bytesRead: Int) {
        var (samples, bytesRead) = ([RowSample](), 0)
        let distance = max(1, properties.dataBytes / UInt64(RowSample.countPerTable))
        var offset = UInt64(SSTableFormat.headerSize) + distance / 2
        for block in 0..<blockCount {
            let handle = try handle(at: block)
            guard offset < handle.offset + UInt64(handle.length) else { continue }
            var rows: [(end: Int, sample: RowSample)] = []
            try forEachRow(inBlock: block) { bytes, sample in rows.append(((rows.last?.end ?? 0) + bytes, sample())) }
            bytesRead += Int(handle.length)
            while offset < handle.offset + UInt64(handle.length) {
                let share = (Double(offset) - Double(handle.offset)) / Double(handle.length)
                let byte = Int(share * Double(rows.last?.end ?? 0))
                if let row = rows.first(where: { $0.end > byte }), row.sample.size > 0 { samples.append(row.sample) }
                offset += distance
            }
        }
        return (samples, bytesRead)
    }

    /// Calls `body` with the size of each entry of a block, and with a closure that makes a sample of that entry.
    private func forEachRow(inBlock block: Int, _ body: (_ bytes: Int, () -> RowSample) -> Void) throws(StorageError) {
        let lastKey = GrowBuffer(capacity: 256)
        var newestSize: Int?
        try forEachEntry(inBlock: block, fillCache: false) { key, tag, value in
            let bytes = key.count + ValueReference.valueLength(tag, value)
            let size = EntryTag.holdsValue(tag) ? bytes : 0
            if newestSize == nil || compareBytes(lastKey.view, key) != 0 {
                newestSize = size
                lastKey.removeAll()
                lastKey.append(key)
            }
            let newest = newestSize ?? size
            body(bytes) { RowSample(key: key.array, size: size, newestSize: newest) }
        }
    }
}
