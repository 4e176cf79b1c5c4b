/// Decompresses LZF, which RDB files use for long strings.
///
/// A control byte n below 32 is followed by n + 1 literal bytes. Any other control byte starts a back-reference, and
/// holds a 3-bit length and the high 5 bits of the distance. If the length is 7, the next byte is added to it. The low
/// byte of the distance comes last.
enum LZF {
    /// Nil unless the input is valid and yields exactly `count` bytes.
    static func decompress(_ input: [UInt8], count: Int) -> [UInt8]? {
        var output: [UInt8] = []
        var rest = input[...]
        while let control = rest.popFirst().map(Int.init) {
            guard control >= 32 else {
                let length = control + 1
                guard length <= rest.count, length <= count - output.count else { return nil }
                output += rest.prefix(length)
                rest = rest.dropFirst(length)
                continue
            }
            guard let more = control >> 5 == 7 ? rest.popFirst() : 0, let low = rest.popFirst() else { return nil }
            let length = (control >> 5) + Int(more) + 2
            let distance = ((control & 0x1f) << 8) + Int(low) + 1
            guard distance <= output.count, length <= count - output.count else { return nil }
            // A reference may overlap the bytes that it produces.
            for _ in 0..<length { output.append(output[output.count - distance]) }
        }
        return output.count == count ? output : nil
    }
}
