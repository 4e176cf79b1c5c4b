import KVBase
import KVEnvironment

/// Finds a table's blocks without its index, by scanning for plausible headers with matching checksums.
///
/// After a valid block, the scan continues at its end. Otherwise, it tries every offset.
struct BlockScanner {
    private let file: any File
    private let uid: UInt64
    /// The offset at which the scan stops.
    private let end: UInt64
    private var offset = UInt64(SSTableFormat.headerSize)
    private var window: [UInt8] = []
    private var windowStart: UInt64 = 0

    /// How many more bytes may be checksummed without finding a valid block.
    ///
    /// This bounds the scan's time, because a value may contain many byte patterns that look like block headers.
    private var patience: UInt64

    private static let windowBytes = 1 << 20

    init(file: any File, uid: UInt64, size: UInt64) {
        self.file = file
        self.uid = uid
        end = size - UInt64(SSTableFormat.footerSize)
        patience = 16 * size + 256 << 20
    }

    /// Returns the next valid block.
    ///
    /// Returns nil at the end of the file, after an I/O error, or once too many bytes have failed their checksums.
    mutating func next() -> (InspectedBlock.Kind, BlockHandle)? {
        while patience > 0, offset + UInt64(SSTableFormat.blockHeaderSize) <= end {
            if let header = bytes(at: offset, SSTableFormat.blockHeaderSize), let found = block(header) {
                offset += UInt64(found.1.length)
                return found
            }
            offset += 1
        }
        return nil
    }

    private mutating func block(_ header: [UInt8]) -> (InspectedBlock.Kind, BlockHandle)? {
        guard let kind = InspectedBlock.Kind(rawValue: header[0]), header[1] <= SSTableFormat.Codec.zstd,
            header[2] == 0, header[3] == 0
        else { return nil }
        func number(at place: Int) -> UInt32 {
            UInt32(littleEndian: header.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: place, as: UInt32.self) })
        }
        let stored = UInt64(number(at: 4))
        let length = stored + UInt64(SSTableFormat.blockHeaderSize)
        guard length <= end - offset, length <= UInt64(UInt32.max), let all = bytes(at: offset, Int(length)) else {
            return nil
        }
        let checksum = all.withView { bytes in
            SSTableChecksum.ofBlock(
                uid: uid,
                offset: offset,
                header: bytes,
                payload: ByteView(bytes.base + SSTableFormat.blockHeaderSize, Int(stored))
            )
        }
        guard checksum == number(at: 12) else {
            patience -= min(patience, length)
            return nil
        }
        return (kind, BlockHandle(offset: offset, length: UInt32(length)))
    }

    private mutating func bytes(at fileOffset: UInt64, _ count: Int) -> [UInt8]? {
        if fileOffset < windowStart || fileOffset + UInt64(count) > windowStart + UInt64(window.count) {
            var fresh = [UInt8](repeating: 0, count: max(Self.windowBytes, count))
            var done = 0
            while done < fresh.count {
                let start = done
                // Treat unreadable bytes as containing no block.
                let more = try? fresh.withUnsafeMutableBytes { buffer in
                    try file.read(
                        into: UnsafeMutableRawBufferPointer(rebasing: buffer[start...]),
                        at: fileOffset + UInt64(start)
                    )
                }
                guard let more, more > 0 else { break }
                done += more
            }
            fresh.removeLast(fresh.count - done)
            window = fresh
            windowStart = fileOffset
        }
        let from = Int(fileOffset - windowStart)
        guard from + count <= window.count else { return nil }
        return Array(window[from..<(from + count)])
    }
}

/// A loaded Bloom filter.
struct BloomView {
    private let raw: Block
    private let lines: UInt32
    private let probes: Int

    init?(_ raw: Block) {
        guard raw.count >= BloomFilter.trailerBytes else { return nil }
        let trailer = raw.count - BloomFilter.trailerBytes
        lines = UInt32(littleEndian: raw.base.loadUnaligned(fromByteOffset: trailer, as: UInt32.self))
        probes = Int(UInt32(littleEndian: raw.base.loadUnaligned(fromByteOffset: trailer + 4, as: UInt32.self)))
        guard Int(lines) * BloomFilter.lineBytes == trailer, lines > 0, probes <= 64 else { return nil }
        self.raw = raw
    }

    func mayContain(_ hash: UInt64) -> Bool { BloomFilter.mayContain(raw.base, lines, probes, hash) }

    /// Measures the false-positive rate with `samples` pseudo-random hashes from a fixed seed.
    func falsePositiveRate(samples: Int = 20_000) -> Double {
        var state: UInt64 = 0x1234_5678_9abc_def1
        var passed = 0
        for _ in 0..<samples {
            // SplitMix64; any generator works, as long as it is independent of the key hash.
            state &+= 0x9e37_79b9_7f4a_7c15
            var mixed = state
            mixed = (mixed ^ mixed >> 30) &* 0xbf58_476d_1ce4_e5b9
            mixed = (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
            if mayContain(mixed ^ mixed >> 31) { passed += 1 }
        }
        return Double(passed) / Double(samples)
    }
}
