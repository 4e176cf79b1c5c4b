/// Parses and formats sorted-set scores in the same way as Redis 7.2.
package enum ScoreText {
    /// Parses a score; nil for NaN, for numbers outside the range of `Double`, and for invalid text.
    package static func read(_ text: UnsafeRawBufferPointer) -> Double? {
        if let whole = decimal(text) { return Double(whole) }
        if text.first == UInt8(ascii: "0"), let start = text.firstIndex(where: { $0 != UInt8(ascii: "0") }),
            let whole = decimal(UnsafeRawBufferPointer(rebasing: text[start...])), whole > 0
        {
            return Double(whole)
        }
        guard !text.contains(0), let number = Double(String(decoding: text, as: UTF8.self)), !number.isNaN else {
            return nil
        }
        let digits = text.prefix { $0 | 0x20 != UInt8(ascii: "e") }
        let hasNonzeroDigit = digits.contains { (UInt8(ascii: "1")...UInt8(ascii: "9")).contains($0) }
        return (number.isInfinite || number == 0) && hasNonzeroDigit ? nil : number
    }

    /// The shortest text that reads back as the same number.
    package static func write(_ number: Double) -> String {
        if number.isInfinite { return number < 0 ? "-inf" : "inf" }
        if number.isNaN { return "nan" }
        if number == 0 { return number.sign == .minus ? "-0" : "0" }
        if number.magnitude <= 0x1p62, let whole = Int64(exactly: number) { return String(whole) }
        let (digits, scale) = shortestDigits(of: number.magnitude)
        return (number < 0 ? "-" : "") + layOut(digits, scale)
    }

    /// Returns the shortest decimal representation of a number, in the form `digits × 10^scale`.
    private static func shortestDigits(of number: Double) -> (digits: Substring, scale: Int) {
        let parts = number.description.split(separator: "e")
        let mantissa = parts[0].split(separator: ".")
        let fraction = mantissa.count > 1 ? mantissa[1] : ""
        var digits = (mantissa[0] + fraction).drop { $0 == "0" }
        var scale = (parts.count > 1 ? Int(parts[1]) ?? 0 : 0) - fraction.count
        while digits.last == "0" {
            digits.removeLast()
            scale += 1
        }
        return (digits, scale)
    }

    private static func layOut(_ digits: Substring, _ scale: Int) -> String {
        let exponent = scale + digits.count - 1
        if scale >= 0, exponent < digits.count + 7 { return digits + String(repeating: "0", count: scale) }
        if scale < 0, scale > -7 || abs(exponent) < 4 {
            guard exponent >= 0 else { return "0." + String(repeating: "0", count: -exponent - 1) + digits }
            return "\(digits.prefix(exponent + 1)).\(digits.dropFirst(exponent + 1))"
        }
        let mantissa = digits.count > 1 ? "\(digits.prefix(1)).\(digits.dropFirst())" : String(digits)
        return "\(mantissa)e\(exponent < 0 ? "-" : "+")\(abs(exponent))"
    }
}
