/// Decompresses LZF, which RDB files use for long strings.
///
/// A control byte n below 32 is followed by n + 1 literal bytes. Any other control byte starts a back-reference, and
/// holds a 3-bit length and the high 5 bits of the distance. If the length is 7, the next byte is added to it. The low
/// byte of the distance comes last.
enum LZF {
    /// Nil unless the input is valid and yields exactly `count` bytes.
    static func decompress(_ input: [UInt8], count: Int) -> [UInt8]? {
        input.withUnsafeBufferPointer { input in
            // Measure first, so that a false length allocates nothing.
            guard expand(input, into: nil) == count else { return nil }
            return [UInt8](unsafeUninitializedCapacity: count) { output, written in
                written = expand(input, into: output.baseAddress) ?? 0
            }
        }
    }

    /// Returns the length of the output, or nil if the input is invalid.
    ///
    /// SAFETY: `output` must have room for the length that a call without `output` has returned for the same input.
    private static func expand(_ input: UnsafeBufferPointer<UInt8>, into output: UnsafeMutablePointer<UInt8>?) -> Int? {
        guard let bytes = input.baseAddress else { return 0 }
        var (position, written) = (0, 0)
        while position < input.count {
            let control = Int(bytes[position])
            position += 1
            guard control >= 32 else {
                let length = control + 1
                guard length <= input.count - position else { return nil }
                output?.advanced(by: written).initialize(from: bytes + position, count: length)
                (position, written) = (position + length, written + length)
                continue
            }
            let operandCount = control >> 5 == 7 ? 2 : 1
            guard operandCount <= input.count - position else { return nil }
            let end = written + (control >> 5) + (operandCount == 2 ? Int(bytes[position]) : 0) + 2
            position += operandCount
            let start = written - ((control & 0x1f) << 8) - Int(bytes[position - 1]) - 1
            guard start >= 0 else { return nil }
            // A reference may overlap the bytes that it produces. They then repeat, so each copy can be twice as long.
            while let output, written < end {
                let length = min(end - written, written - start)
                (output + written).initialize(from: output + start, count: length)
                written += length
            }
            written = end
        }
        return written
    }
}
