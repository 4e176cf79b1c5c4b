package import KVBase

/// The most recent samples of a node's operations.
///
/// The log keeps a bounded number of raw samples, and aggregates them only on demand. On a busier node it therefore
/// covers a shorter time, with the same precision and the same memory. Copies share all chunks except the one being
/// written.
package struct SampleLog: Sendable {
    /// A stored key, of which only the start is kept.
    package struct Key: Hashable, Sendable {
        package var start: [UInt8]
        package var length: Int
        /// Distinguishes long keys with the same start; 0 if the key is complete.
        package var checksum: UInt32
        package var slot: Slot

        package init(start: [UInt8], length: Int, checksum: UInt32, slot: Slot) {
            (self.start, self.length, self.checksum, self.slot) = (start, length, checksum, slot)
        }
    }

    package struct Sample: Sendable {
        package var nanoseconds: UInt64
        package var client: ClientLabel
        package var isWrite = false
        /// How many of its request's operations this sample represents.
        package var weight = 1

        package init(at nanoseconds: UInt64, from client: ClientLabel) {
            (self.nanoseconds, self.client) = (nanoseconds, client)
        }
    }

    /// A `Key` whose bytes are in its chunk, so that storing it allocates nothing.
    private struct StoredKey {
        let bytes: Range<Int>
        let length: Int
        let checksum: UInt32
        let slot: Slot
    }

    private struct Chunk {
        var samples: [(sample: Sample, key: StoredKey?)] = []
        var keyBytes: [UInt8] = []

        init() {
            samples.reserveCapacity(SampleLog.samplesPerChunk)
            keyBytes.reserveCapacity(SampleLog.samplesPerChunk * 32)
        }
    }

    /// The number of bytes that are kept of a key's name.
    package static let nameBytesMax = 256
    package static let samplesMax = 16_384
    private static let samplesPerChunk = 256

    /// The time since which the log is complete, because no later sample was dropped.
    package private(set) var completeSince: UInt64
    private var chunks: [Chunk] = []
    private var newest = 0

    package init(at nanoseconds: UInt64) { completeSince = nanoseconds }

    /// Adds a sample; `key` is nil for an operation that names no key.
    package mutating func append(_ sample: Sample, key: UnsafeRawBufferPointer?) {
        if chunks.isEmpty || chunks[newest].samples.count == Self.samplesPerChunk { beginChunk() }
        var stored: StoredKey?
        if let key {
            let start = key.prefix(Database.name(of: key).startIndex + Self.nameBytesMax)
            let offset = chunks[newest].keyBytes.count
            chunks[newest].keyBytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: start))
            stored = StoredKey(
                bytes: offset..<offset + start.count,
                length: key.count,
                checksum: start.count < key.count ? CRC32C.checksum(key) : 0,
                slot: Slot(key: key)
            )
        }
        chunks[newest].samples.append((sample, stored))
    }

    private mutating func beginChunk() {
        guard chunks.count == Self.samplesMax / Self.samplesPerChunk else {
            newest = chunks.count
            return chunks.append(Chunk())
        }
        newest = (newest + 1) % chunks.count
        completeSince = chunks[newest].samples.last?.sample.nanoseconds ?? completeSince
        chunks[newest].samples.removeAll(keepingCapacity: true)
        chunks[newest].keyBytes.removeAll(keepingCapacity: true)
    }

    /// Visits the samples that were taken at or after a time, in any order.
    package func forEach(since nanoseconds: UInt64, _ body: (Sample, Key?) -> Void) {
        for chunk in chunks {
            for (sample, key) in chunk.samples where sample.nanoseconds >= nanoseconds {
                let whole = key.map {
                    Key(start: Array(chunk.keyBytes[$0.bytes]), length: $0.length, checksum: $0.checksum, slot: $0.slot)
                }
                body(sample, whole)
            }
        }
    }
}
