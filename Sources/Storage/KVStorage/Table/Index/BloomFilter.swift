/// A blocked Bloom filter, whose probes for a key share one cache line and so cost one cache miss.
///
/// With 10 bits a key, lines of 512 bits and 6 probes, it has just under 1 % false positives. See Putze, Sanders,
/// Singler, "Cache-, Hash- and Space-Efficient Bloom Filters", 2007.
enum BloomFilter {
    static let bitsPerKey = 10
    static let probes = 6
    static let lineBytes = 64
    /// The size of the filter's trailer, which holds the line count and the probe count as u32 values.
    static let trailerBytes = 8

    /// Builds a Bloom filter from key hashes, and appends it to `buffer`.
    ///
    /// If `keys` is given, the filter has only the hashes at these positions.
    static func build(_ hashes: KeyHashes, keys: Range<Int>? = nil, into buffer: GrowBuffer) {
        let keys = keys ?? 0..<hashes.count
        let lines = max(1, (keys.count * bitsPerKey + 511) / 512)
        let bytes = buffer.appendUninitialized(lines * lineBytes)
        bytes.initializeMemory(as: UInt8.self, repeating: 0, count: lines * lineBytes)
        for piece in hashes.pieces(keys) {
            for hash in piece {
                let line = bytes + lineOffset(hash, UInt32(truncatingIfNeeded: lines))
                var state = UInt32(truncatingIfNeeded: hash)
                for _ in 0..<probes {
                    state = state &* 0x9e37_79b9
                    let bit = Int(state >> 23)
                    let address = line + (bit &>> 3)
                    address.storeBytes(of: address.load(as: UInt8.self) | 1 &<< UInt8(bit & 7), as: UInt8.self)
                }
            }
        }
        buffer.append(littleEndian: UInt32(truncatingIfNeeded: lines))
        buffer.append(littleEndian: UInt32(truncatingIfNeeded: probes))
    }

    /// Appends a filter without probes, which every key passes.
    static func buildOpen(into buffer: GrowBuffer) {
        buffer.appendUninitialized(lineBytes).initializeMemory(as: UInt8.self, repeating: 0, count: lineBytes)
        buffer.append(littleEndian: UInt32(1))
        buffer.append(littleEndian: UInt32(0))
    }

    /// Whether the filter may hold a key with this hash.
    @inline(__always)
    static func mayContain(_ lines: UnsafeRawPointer, _ lineCount: UInt32, _ probes: Int, _ hash: UInt64) -> Bool {
        let line = lines + lineOffset(hash, lineCount)
        var state = UInt32(truncatingIfNeeded: hash)
        for _ in 0..<probes {
            state = state &* 0x9e37_79b9
            let bit = Int(state &>> 23)
            if line.load(fromByteOffset: bit &>> 3, as: UInt8.self) & (1 &<< UInt8(truncatingIfNeeded: bit & 7)) == 0 {
                return false
            }
        }
        return true
    }

    @inline(__always)
    private static func lineOffset(_ hash: UInt64, _ lines: UInt32) -> Int {
        Int(truncatingIfNeeded: ((hash &>> 32) &* UInt64(lines)) &>> 32) &* lineBytes
    }
}

/// Collects a table's key hashes in chunks, because a single array would need three times its size while growing.
struct KeyHashes {
    private static let pieceCount = 8192

    private var full: [[UInt64]] = []
    private var last: [UInt64] = []

    var count: Int { full.count * Self.pieceCount + last.count }

    @inline(__always)
    mutating func append(_ hash: UInt64) {
        if last.count == Self.pieceCount { startPiece() }
        last.append(hash)
    }

    @inline(never)
    private mutating func startPiece() {
        full.append(last)
        last = []
        last.reserveCapacity(Self.pieceCount)
    }

    /// The hashes at these positions.
    func pieces(_ positions: Range<Int>) -> [ArraySlice<UInt64>] {
        guard let end = positions.last else { return [] }
        return (positions.lowerBound / Self.pieceCount...end / Self.pieceCount).map { number in
            let (piece, start) = (number < full.count ? full[number] : last, number * Self.pieceCount)
            return piece[(positions.lowerBound - start..<positions.upperBound - start).clamped(to: piece.indices)]
        }
    }
}

struct BloomView {
    struct Malformed: Error { let what: String }

    private let raw: Block
    private let lines: UInt32
    private let probes: Int

    var byteCount: Int { raw.count }

    /// Reads the filter that fills `raw`, or its first `count` bytes.
    init(_ raw: Block, count: Int? = nil) throws(Malformed) {
        let trailer = (count ?? raw.count) - BloomFilter.trailerBytes
        guard trailer >= 0 else { throw Malformed(what: "filter too short") }
        lines = UInt32(littleEndian: raw.base.loadUnaligned(fromByteOffset: trailer, as: UInt32.self))
        probes = Int(UInt32(littleEndian: raw.base.loadUnaligned(fromByteOffset: trailer + 4, as: UInt32.self)))
        guard Int(lines) * BloomFilter.lineBytes == trailer, lines > 0, probes <= 64 else {
            throw Malformed(what: "filter of \(lines) lines in \(trailer) bytes")
        }
        self.raw = raw
    }

    @inline(__always)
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
