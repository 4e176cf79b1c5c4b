import KVBase

/// Takes a string out of its DUMP payload piece by piece, so that a long one is never in memory.
package struct StringPayloadReader {
    /// The most bytes that precede a string of under 4 GiB: its type, the mark of compression, and two lengths.
    package static let headBytesMax = 12

    /// The length of the string.
    package let length: Int
    /// The payload's offsets that hold the string, which may be compressed.
    private let body: Range<Int>
    private var offset = 0
    private var deliveredCount = 0
    private var check = PayloadCheck()
    private var compressed: LZF.Stream?
    private var isDamaged = false

    /// Returns nil unless `head` begins a payload of `byteCount` bytes that holds one string.
    package init?(head: UnsafeRawBufferPointer, byteCount: Int) {
        guard head.first == RDBValueType.string.byte else { return nil }
        var pieces = [Array(head.dropFirst().prefix(Self.headBytesMax - 1))]
        var input = RDBInput { pieces.popLast() ?? [] }
        guard let first = try? input.readByte(), let counts = try? input.readStringCounts(after: first),
            counts.stored <= byteCount, counts.length <= UInt32.max
        else { return nil }
        let start = 1 + Int(input.offset)
        (length, body) = (Int(counts.length), start..<start + Int(counts.stored))
        compressed = counts.isCompressed ? LZF.Stream() : nil
        guard body.upperBound + RDBFormat.payloadFooterBytes == byteCount else { return nil }
    }

    /// Takes the payload's next bytes, from its first one on, and returns the string's next bytes.
    ///
    /// Compressed bytes can yield 88 times their size.
    package mutating func add(_ piece: [UInt8]) -> [UInt8] {
        check.add(piece[...])
        let own = (offset..<offset + piece.count).clamped(to: body)
        let stored = own.isEmpty ? [] : Array(piece[own.lowerBound - offset..<own.upperBound - offset])
        offset += piece.count
        guard !isDamaged else { return [] }
        guard let bytes = compressed == nil ? stored : compressed?.add(stored), bytes.count <= length - deliveredCount
        else {
            isDamaged = true
            return []
        }
        deliveredCount += bytes.count
        return bytes
    }

    /// Takes the next bytes only if they are compressed zeros, and returns the number of zeros; otherwise call `add`.
    package mutating func skipZeros(_ piece: [UInt8]) -> Int? {
        guard !isDamaged, offset + piece.count <= body.upperBound, let count = compressed?.skipZeros(piece) else {
            return nil
        }
        check.add(piece[...])
        offset += piece.count
        isDamaged = count > length - deliveredCount
        guard !isDamaged else { return 0 }
        deliveredCount += count
        return count
    }

    /// Why the delivered bytes must be discarded; valid once the whole payload was added.
    package var failure: DumpPayload.Failure? {
        guard check.version != nil else { return .wrongVersionOrChecksum }
        return isDamaged || deliveredCount < length || compressed?.isWithinStep == true ? .badData : nil
    }
}
