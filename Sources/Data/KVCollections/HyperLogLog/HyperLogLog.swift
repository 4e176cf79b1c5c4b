import KVRequests

/// A stored HyperLogLog, kept byte-for-byte compatible with Redis.
///
/// Clients can write any bytes into the string, so methods throw `damagedHyperLogLog` if the registers are invalid.
struct HyperLogLog {
    private typealias Format = HyperLogLogFormat

    private(set) var bytes: [UInt8]

    init() {
        bytes = Format.magic + repeatElement(0, count: Format.headerSize - Format.magic.count)
        bytes[Format.encodingOffset] = Format.Encoding.sparse.rawValue
        bytes += SparseRun(value: 0, length: Format.registerCount).bytes
    }

    /// Wraps an encoded HyperLogLog.
    ///
    /// This validates the header, but not the registers.
    init(_ bytes: [UInt8]) throws(ServiceError) {
        guard bytes.count >= Format.headerSize, bytes.starts(with: Format.magic),
            let encoding = Format.Encoding(rawValue: bytes[Format.encodingOffset]),
            encoding == .sparse || bytes.count == Format.denseSize
        else { throw .notAHyperLogLog }
        self.bytes = bytes
    }

    var isDense: Bool { bytes[Format.encodingOffset] == Format.Encoding.dense.rawValue }

    /// The count that Redis left in the header, if no register has changed since.
    var cachedCount: Int64? {
        guard bytes[Format.headerSize - 1] & Format.staleBit == 0 else { return nil }
        return bytes[Format.cacheOffset..<Format.headerSize].reversed().reduce(0) { $0 << 8 | Int64($1) }
    }

    mutating func discardCachedCount() { bytes[Format.headerSize - 1] |= Format.staleBit }

    /// Merges this HyperLogLog into `registers`, keeping the larger value for each register.
    func merge(into registers: inout Registers) throws(ServiceError) {
        guard !isDense else {
            for index in 0..<Format.registerCount { registers.raise(index, to: denseValue(index)) }
            return
        }
        var (offset, first) = (Format.headerSize, 0)
        while offset < bytes.count {
            guard let run = SparseRun.read(bytes, at: &offset), first + run.length <= Format.registerCount else {
                throw .damagedHyperLogLog
            }
            if run.value > 0 { for index in first..<first + run.length { registers.raise(index, to: run.value) } }
            first += run.length
        }
        guard first == Format.registerCount else { throw .damagedHyperLogLog }
    }

    /// Hashes an element to a register index and a value.
    ///
    /// Adding the element raises that register to at least this value.
    static func place(of element: Bytes) -> (index: Int, value: UInt8) {
        let hash = element.withUnsafeBytes { murmurHash64A($0, seed: Format.hashSeed) }
        let rank = min((hash >> Format.indexBits).trailingZeroBitCount + 1, Format.rankMax)
        return (Int(hash % UInt64(Format.registerCount)), UInt8(rank))
    }

    /// Raises the register at `index` to `value` if it is lower; returns whether the register changed.
    mutating func raise(_ index: Int, to value: UInt8) throws(ServiceError) -> Bool {
        if !isDense, value <= SparseRun.valueMax, let isChanged = try raiseSparse(index, to: value) { return isChanged }
        try makeDense()
        guard denseValue(index) < value else { return false }
        setDense(index, to: value)
        return true
    }

    // MARK: Dense

    mutating func makeDense() throws(ServiceError) {
        guard !isDense else { return }
        var registers = Registers()
        try merge(into: &registers)
        bytes = Array(bytes[..<Format.headerSize]) + repeatElement(0, count: Format.denseSize - Format.headerSize)
        bytes[Format.encodingOffset] = Format.Encoding.dense.rawValue
        for (index, value) in registers.values.enumerated() where value > 0 { setDense(index, to: value) }
    }

    @inline(__always)
    private func denseValue(_ index: Int) -> UInt8 {
        let (offset, shift) = (Format.headerSize + index * 6 / 8, index * 6 % 8)
        return (shift > 2 ? bytes[offset] >> shift | bytes[offset + 1] << (8 - shift) : bytes[offset] >> shift) & 0x3f
    }

    private mutating func setDense(_ index: Int, to value: UInt8) {
        let (offset, shift) = (Format.headerSize + index * 6 / 8, index * 6 % 8)
        let flipped = denseValue(index) ^ value
        bytes[offset] ^= flipped << shift
        if shift > 2 { bytes[offset + 1] ^= flipped >> (8 - shift) }
    }

    // MARK: Sparse

    /// Raises a register to `value` in the sparse encoding, by splitting the run that contains the register.
    ///
    /// Returns whether the register changed. Returns nil, and changes nothing, if the encoding would outgrow
    /// `sparseSizeMax`.
    private mutating func raiseSparse(_ index: Int, to value: UInt8) throws(ServiceError) -> Bool? {
        var (previous, start, end, first) = (Format.headerSize, Format.headerSize, Format.headerSize, 0)
        while let run = SparseRun.read(bytes, at: &end) {
            guard index < first + run.length else {
                (previous, start, first) = (start, end, first + run.length)
                continue
            }
            guard run.value < value else { return false }
            let parts = [
                SparseRun(value: run.value, length: index - first), SparseRun(value: value, length: 1),
                SparseRun(value: run.value, length: first + run.length - index - 1),
            ].flatMap(\.bytes)
            let growth = parts.count - (end - start)
            guard growth <= 0 || bytes.count + growth <= Format.sparseSizeMax else { return nil }
            bytes.replaceSubrange(start..<end, with: parts)
            joinRuns(from: previous)
            return true
        }
        throw .damagedHyperLogLog
    }

    /// Merges adjacent runs of equal value after a run was split.
    ///
    /// Like Redis, it stops after five steps, each of which merges or skips one run.
    private mutating func joinRuns(from offset: Int) {
        var start = offset
        for _ in 0..<5 {
            var middle = start
            guard let run = SparseRun.read(bytes, at: &middle) else { return }
            var end = middle
            if run.value > 0, let next = SparseRun.read(bytes, at: &end), next.value == run.value,
                run.length + next.length <= SparseRun.lengthMax
            {
                let joined = SparseRun(value: run.value, length: run.length + next.length)
                bytes.replaceSubrange(start..<end, with: joined.bytes)
            } else {
                start = middle
            }
        }
    }
}
