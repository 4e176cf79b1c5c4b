import KVBase
import Synchronization

/// The knowledge about a table's expiries that outlasts its reader.
struct TableExpiries: Sendable {
    /// The range of expiry steps, set by `indexExpiries` if the manifest lacks it.
    var steps: Range<UInt64>?
    /// The index of a table whose file has none, until the table is rewritten.
    var built: (index: ExpiryIndex, bytes: [UInt8])?
    /// No row expires in these steps, so a search in them need not open the table.
    var gap: Range<UInt64> = 0..<0
    /// Whether `steps` have been written to the manifest.
    var isRecorded = false
}

extension SSTableFile {
    /// From the first step with an expiry to the last; nil until `indexExpiries` has run for a table of an older
    /// release.
    var expirySteps: Range<UInt64>? { metadata.expirySteps ?? expiries.withLock { $0.steps } }

    /// Whether the file or the manifest still lacks its part of the expiry index.
    var needsExpiryIndex: Bool { metadata.expirySteps == nil && !expiries.withLock { $0.isRecorded } }

    /// The metadata for a manifest; it has expiry steps only if the file has the index for them.
    var recordedMetadata: SSTableMetadata {
        var recorded = metadata
        recorded.expirySteps = metadata.expirySteps ?? expiries.withLock { $0.built == nil ? $0.steps : nil }
        return recorded
    }

    /// Makes the table searchable by time; if its file has no index, this reads all rows.
    func indexExpiries(_ expiry: RowExpiry) throws(StorageError) {
        let reader = try openReader()
        // An older release drops the steps from the manifest, but leaves the file as it is.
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

    /// Whether a row may expire in `steps`; it reads nothing.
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
