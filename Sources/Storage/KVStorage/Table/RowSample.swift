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
    /// Picks rows at even distances in the file; deletions are left out.
    func sampleRows() throws(StorageError) -> [RowSample] {
        var samples: [RowSample] = []
        let distance = max(1, properties.dataBytes / UInt64(RowSample.countPerTable))
        var offset = UInt64(SSTableFormat.headerSize) + distance / 2
        for block in 0..<blockCount {
            let handle = try handle(at: block)
            guard offset < handle.offset + UInt64(handle.length) else { continue }
            var rows: [(end: Int, sample: RowSample)] = []
            try forEachEntry(inBlock: block, fillCache: false) { key, tag, value in
                let (name, bytes) = (key.array, key.count + value.count)
                let size = EntryTag.kind(tag) == WriteKind.put ? bytes : 0
                let newest = rows.last.flatMap { $0.sample.key == name ? $0.sample.newestSize : nil } ?? size
                let sample = RowSample(key: name, size: size, newestSize: newest)
                rows.append(((rows.last?.end ?? 0) + bytes, sample))
            }
            while offset < handle.offset + UInt64(handle.length) {
                let share = (Double(offset) - Double(handle.offset)) / Double(handle.length)
                let byte = Int(share * Double(rows.last?.end ?? 0))
                if let row = rows.first(where: { $0.end > byte }), row.sample.size > 0 { samples.append(row.sample) }
                offset += distance
            }
        }
        return samples
    }
}
