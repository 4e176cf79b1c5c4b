/// The compression of long strings in RDB files.
///
/// A control byte under 32 announces that many literal bytes plus one. Any other holds 3 bits of length and the high 5
/// bits of a distance. The length 7 continues in the next byte, and the low bits of the distance come last.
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
