import KVBase
import KVRequests

/// One log entry of an upload.
struct UploadPart {
    /// The length that the earlier parts have given the value.
    let start: Int
    /// The bytes to write, in order; the gaps between them are zeros.
    var ranges: [(offset: Int, bytes: [UInt8])] = []

    var end: Int { ranges.last.map { $0.offset + $0.bytes.count } ?? start }
    var byteCount: Int { ranges.reduce(0) { $0 + $1.bytes.count } }

    func batch(for key: [UInt8], _ policy: StringPolicy) -> RequestBatch {
        var batch = RequestBatch()
        batch.strings = policy
        let hasGap = ranges.count > 1 || ranges[0].offset > start
        batch.collection(.upload, [key, Array(String(start).utf8), hasGap ? [] : ranges[0].bytes], tag: 0)
        guard hasGap else { return batch }
        // The empty `upload` fails the transaction if an earlier part is lost, and renews the key's expiry.
        key.withUnsafeBytes { key in
            for (offset, bytes) in ranges {
                bytes.withUnsafeBytes { batch.setRange(key, at: UInt64(offset), $0, tag: 0) }
            }
        }
        // Joining cannot fail, because there is one key.
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        return batch
    }
}

/// Cuts a value into parts without its pages of zeros, so that the log grows by the stored size.
struct UploadParts {
    private let pageSize: StringPageSize
    /// The complete parts that are not stored yet, oldest first.
    var ready: [UploadPart] = []
    private(set) var length = 0
    /// About the size of the pages that the parts store.
    private(set) var storedBytes = 0
    /// The last bytes, which have not been searched for zeros yet.
    private var filling: [UInt8] = []
    private var open = UploadPart(start: 0)
    private var storedBytesBeforeOpen = 0

    init(_ pageSize: StringPageSize) { self.pageSize = pageSize }

    mutating func append(_ bytes: UnsafeRawBufferPointer) {
        var rest = bytes
        while !rest.isEmpty {
            let piece = UnsafeRawBufferPointer(rebasing: rest.prefix(pageSize.uploadPartBytes - filling.count))
            filling.reserveCapacity(pageSize.uploadPartBytes)
            filling.append(contentsOf: piece)
            length += piece.count
            if filling.count == pageSize.uploadPartBytes { takeFilling() }
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(piece.count))
        }
    }

    mutating func append(zeros count: Int) {
        takeFilling()
        length += count
    }

    mutating func finish() {
        takeFilling()
        if open.end < length { open.ranges.append((length - 1, [0])) }
        if !open.ranges.isEmpty { closePart() }
    }

    private mutating func takeFilling() {
        let bytes = exchange(&filling, with: [])
        var ranges = bytes.withUnsafeBytes { $0.rangesWithoutZeros(pageBytes: pageSize.bytes) }
        if ranges.reduce(0, { $0 + $1.count }) > bytes.count / 2 { ranges = [bytes.indices] }
        for range in ranges {
            open.ranges.append((length - bytes.count + range.lowerBound, Array(bytes[range])))
            // A replica writes a page for even one byte.
            storedBytes += max(range.count, pageSize.bytes)
            if storedBytes - storedBytesBeforeOpen >= pageSize.uploadPartBytes { closePart() }
        }
    }

    private mutating func closePart() {
        ready.append(open)
        (open, storedBytesBeforeOpen) = (UploadPart(start: open.end), storedBytes)
    }
}
