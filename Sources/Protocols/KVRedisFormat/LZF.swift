import KVBase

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
            guard let size = expand(input, into: nil), size == (input.count, count) else { return nil }
            return [UInt8](unsafeUninitializedCapacity: count) { output, written in
                written = expand(input, into: output.baseAddress)?.written ?? 0
            }
        }
    }

    /// Decompresses input that arrives in pieces.
    struct Stream {
        private static let distanceMax = 8_192

        /// The latest output, as far as a back-reference can reach.
        private var window: [UInt8] = []
        private var unread: [UInt8] = []

        /// Whether the input so far ends within a run of literals or a back-reference.
        var isWithinStep: Bool { !unread.isEmpty }

        /// Takes the piece only if it certainly yields nothing but zeros, and returns their count.
        mutating func skipZeros(_ piece: [UInt8]) -> Int? {
            let zeros = [UInt8](repeating: 0, count: Self.distanceMax)
            guard window.withUnsafeBytes({ bytes in zeros.withUnsafeBytes { bytes.hasSameBytes(as: $0) } }) else {
                return nil
            }
            let input = unread + piece
            var (position, count) = (0, 0)
            while position < input.count {
                let length = Int(input[position] >> 5)
                guard length > 0 else { return nil }
                let next = position + (length == 7 ? 3 : 2)
                guard next <= input.count else { break }
                count += length + 2 + (length == 7 ? Int(input[position + 1]) : 0)
                position = next
            }
            unread = Array(input[position...])
            return count
        }

        /// Returns the next output; nil if the input is invalid.
        mutating func add(_ piece: [UInt8]) -> [UInt8]? {
            let (input, start) = (unread + piece, window.count)
            guard let size = input.withUnsafeBufferPointer({ expand($0, into: nil, after: start) }) else { return nil }
            var output = window + repeatElement(0, count: size.written - start)
            output.withUnsafeMutableBufferPointer { output in
                _ = input.withUnsafeBufferPointer { expand($0, into: output.baseAddress, after: start) }
            }
            (window, unread) = (Array(output[max(0, output.count - Self.distanceMax)...]), Array(input[size.read...]))
            return Array(output[start...])
        }
    }

    /// Runs the input's complete steps, and returns where they end in the input and the output; nil if one is invalid.
    ///
    /// SAFETY: `output` must begin with `earlierCount` bytes of earlier output. It must have room for the length that a
    /// call without `output` has returned for the same input.
    private static func expand(
        _ input: UnsafeBufferPointer<UInt8>,
        into output: UnsafeMutablePointer<UInt8>?,
        after earlierCount: Int = 0
    ) -> (read: Int, written: Int)? {
        var (position, written) = (0, earlierCount)
        while position < input.count, let bytes = input.baseAddress {
            let control = Int(bytes[position])
            position += 1
            guard control >= 32 else {
                let length = control + 1
                guard length <= input.count - position else { return (position - 1, written) }
                output?.advanced(by: written).initialize(from: bytes + position, count: length)
                (position, written) = (position + length, written + length)
                continue
            }
            let operandCount = control >> 5 == 7 ? 2 : 1
            guard operandCount <= input.count - position else { return (position - 1, written) }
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
        return (position, written)
    }
}
