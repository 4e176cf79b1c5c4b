import KVBase
import Synchronization

/// Expiry information about a table, kept in memory even while the table is closed.
struct TableExpiries: Sendable {
    /// The range of expiry steps, set by `indexExpiries` if the manifest lacks it.
    var steps: Range<UInt64>?
    /// An in-memory index for a table whose file has no expiry index; it is kept until the table is rewritten.
    var built: (index: ExpiryIndex, bytes: [UInt8])?
    /// A time range in which no row expires; a search within this range need not open the table.
    var gap: Range<UInt64> = 0..<0
    /// Whether the `steps` range has been written to the manifest.
    var isRecorded = false
}

extension SSTableFile {
    /// The range of the table's expiry times, in `ExpiryIndex` steps.
    ///
    /// For a table from an older release, it is nil until `indexExpiries` has run.
    var expirySteps: Range<UInt64>? { metadata.expirySteps ?? expiries.withLock { $0.steps } }

    /// Whether the table's expiry information has yet to be written to its file or to the manifest.
    var needsExpiryIndex: Bool { metadata.expirySteps == nil && !expiries.withLock { $0.isRecorded } }

    /// The metadata to write to the manifest.
    ///
    /// It omits `expirySteps` if the expiry index exists only in memory.
    var recordedMetadata: SSTableMetadata {
        var recorded = metadata
        recorded.expirySteps = metadata.expirySteps ?? expiries.withLock { $0.built == nil ? $0.steps : nil }
        return recorded
    }

    /// Loads the table's expiry index.
    ///
    /// If the file has no index, this builds the index by reading all rows.
    func indexExpiries(_ expiry: RowExpiry) throws(StorageError) {
        let reader = try openReader()
        // The file may have an index that the manifest omits, because older releases drop `expirySteps` from the
        // manifest.
        if let index = reader.properties.expiryIndex { return expiries.withLock { $0.steps = index.steps } }
        var builder = ExpiryIndexBuilder()
        for block in 0..<reader.blockCount {
            // The leader's expiry scan and the tablet's own job may index the table concurrently.
            guard expirySteps == nil else { return }
            try reader.forEachEntry(inBlock: block, fillCache: false) { key, tag, value in
                let moment = expiry.moment(key, tag, value)
                if moment != 0 { builder.add(moment, block: block) }
            }
        }
        let (bytes, steps) = builder.finish()
        guard let index = bytes.withUnsafeBytes({ try? ExpiryIndex(decoding: $0) }) else {
            preconditionFailure("cannot decode the expiry index that was just built for \(path)")
        }
        expiries.withLock {
            $0.steps = steps
            if !steps.isEmpty { $0.built = (index, bytes) }
        }
    }

    /// Whether any row might expire within the given range of time steps; this check does not read from disk.
    func mayExpire(in steps: Range<UInt64>) -> Bool {
        expirySteps?.overlaps(steps) == true && expiries.withLock { steps.clamped(to: $0.gap) != steps }
    }

    /// The numbers of the data blocks with a row that expires in `steps`, ascending.
    func blocks(expiringIn steps: Range<UInt64>) throws(StorageError) -> [Int] {
        let reader = try openReader()
        let built = expiries.withLock { $0.built }
        let index = built?.index ?? reader.properties.expiryIndex
        let found = try index?.search(steps, blockCount: reader.blockCount) { (place) throws(StorageError) in
            if let built { return Array(built.bytes[place]) }
            return try reader.readMeta(place)
        }
        guard let found else { throw reader.corrupt(reader.metaHandle, "the expiry index is missing or damaged") }
        expiries.withLock { $0.gap = (found.blocks.isEmpty ? steps.lowerBound : steps.upperBound)..<found.nextStep }
        return found.blocks
    }
}
