import KVBase

/// Says which data blocks of a table have a row that expires at a given time (docs/formats/sstable.md).
///
/// Time is counted in *steps* of 16 ms. Only the list of pages is in memory; a search reads the pages that it needs.
struct ExpiryIndex: Equatable, Sendable {
    struct Page: Equatable, Sendable {
        let steps: Range<UInt64>
        /// The byte range of the page's (step, block) pairs.
        let bytes: Range<Int>
        /// The page's checksum, for verifying the page when it is later read on its own.
        ///
        /// The checksum is computed while the index is decoded, right after the enclosing block has been verified.
        let checksum: UInt32
    }

    private(set) var pages: [Page] = []

    /// The time range that covers all expiry times in the table, in steps of 16 ms.
    var steps: Range<UInt64> { (pages.first?.steps.lowerBound ?? 0)..<(pages.last?.steps.upperBound ?? 0) }

    static func step(of moment: UInt64) -> UInt64 {
        min(moment / SSTableFormat.Expiry.stepMilliseconds, SSTableFormat.Expiry.stepMax)
    }

    /// Decodes the list of pages, and adds `offset` to each page's byte range.
    init(decoding bytes: UnsafeRawBufferPointer, at offset: Int = 0) throws(DecodingError) {
        var reader = ByteReader(bytes)
        while !reader.isAtEnd {
            let steps = try reader.readExpirySteps()
            guard !steps.isEmpty, steps.lowerBound + 1 >= self.steps.upperBound else {
                throw .invalid(offset: reader.offset, what: "expiry pages out of order")
            }
            let pairs = try reader.readLengthPrefixed()
            let end = offset + reader.offset
            pages.append(Page(steps: steps, bytes: end - pairs.count..<end, checksum: CRC32C.checksum(pairs)))
        }
    }

    /// Finds the blocks that have rows expiring within `steps`.
    ///
    /// Returns the block numbers in ascending order, and the first step after `steps` in which a row expires. The
    /// result is nil if a page is damaged.
    func search(
        _ steps: Range<UInt64>,
        blockCount: Int,
        read: (Range<Int>) throws(StorageError) -> [UInt8]
    ) throws(StorageError) -> (blocks: [Int], nextStep: UInt64)? {
        var blocks = Set<Int>()
        for page in pages[pages.partitionPoint { $0.steps.upperBound > steps.lowerBound }...] {
            guard page.steps.lowerBound < steps.upperBound else { return (blocks.sorted(), page.steps.lowerBound) }
            let bytes = try read(page.bytes)
            var step = page.steps.lowerBound
            let isIntact = bytes.withUnsafeBytes { pairs in
                guard CRC32C.checksum(pairs) == page.checksum else { return false }
                var reader = ByteReader(pairs)
                while !reader.isAtEnd, step < steps.upperBound {
                    guard let distance = try? reader.readVarint(), distance < page.steps.upperBound - step,
                        let block = try? reader.readVarint(), block < UInt64(blockCount)
                    else { return false }
                    step += distance
                    if steps.contains(step) { blocks.insert(Int(block)) }
                }
                return true
            }
            guard isIntact else { return nil }
            if step >= steps.upperBound { return (blocks.sorted(), step) }
        }
        return (blocks.sorted(), .max)
    }
}

/// Collects the expiries of a table's rows, and encodes its `ExpiryIndex`.
struct ExpiryIndexBuilder {
    private static let blockBits: UInt64 = 24

    /// The (step, block) pairs, each packed as `step << blockBits | block`.
    private var pairs: [UInt64] = []

    mutating func add(_ moment: UInt64, block: Int) {
        precondition(block < 1 << Self.blockBits, "a table of \(block) blocks")
        let pair = ExpiryIndex.step(of: moment) << Self.blockBits | UInt64(block)
        if pair != pairs.last { pairs.append(pair) }
    }

    /// Returns the encoded index and the time range that it covers; both are empty if no row expires.
    mutating func finish() -> (bytes: [UInt8], steps: Range<UInt64>) {
        pairs.sort()
        var (bytes, page) = ([UInt8](), [UInt8]())
        var start = 0
        while start < pairs.count {
            var (end, step) = (start, pairs[start] >> Self.blockBits)
            page.removeAll(keepingCapacity: true)
            while end < pairs.count, page.count < SSTableFormat.Expiry.pageBytes {
                let pair = pairs[end]
                page.append(varint: pair >> Self.blockBits - step)
                page.append(varint: pair & (1 << Self.blockBits - 1))
                step = pair >> Self.blockBits
                while end < pairs.count, pairs[end] == pair { end += 1 }
            }
            bytes.append(expirySteps: Self.steps(of: pairs[start..<end]))
            bytes.append(lengthPrefixed: page)
            start = end
        }
        return (bytes, Self.steps(of: pairs[...]))
    }

    private static func steps(of sorted: ArraySlice<UInt64>) -> Range<UInt64> {
        guard let first = sorted.first, let last = sorted.last else { return 0..<0 }
        return (first >> blockBits)..<(last >> blockBits) + 1
    }
}

extension [UInt8] {
    mutating func append(expirySteps steps: Range<UInt64>) {
        append(varint: steps.lowerBound)
        append(varint: steps.upperBound - steps.lowerBound)
    }
}

extension ByteReader {
    mutating func readExpirySteps() throws(DecodingError) -> Range<UInt64> {
        let (first, count) = (try readVarint(), try readVarint())
        guard first <= SSTableFormat.Expiry.stepMax, count <= SSTableFormat.Expiry.stepMax + 1 - first else {
            throw .invalid(offset: offset, what: "\(count) expiry steps from \(first)")
        }
        return first..<first + count
    }
}
