/// An exact fixed-point number with 17 decimal places, for INCRBYFLOAT.
///
/// Unlike Redis's 80-bit floating point, it gives the same result on every machine. The magnitude is below 10²¹. Input
/// with more decimal places is rounded to the nearest value, and ties are rounded away from zero.
package struct DecimalNumber: Equatable, Sendable {
    package static let fractionDigitsMax = 17
    /// The maximum length of text that can be parsed.
    package static let textBytesMax = 256
    private static let redisTextBytesMax = 5 << 10

    /// The number times 10¹⁷.
    private let scaled: Int128

    private init(scaled: Int128) { self.scaled = scaled }

    private static let bound: Int128 = powerOfTen(38)
    private static let tenthOfBound: Int128 = powerOfTen(37)

    private static func powerOfTen(_ exponent: Int) -> Int128 {
        var power: Int128 = 1
        for _ in 0..<exponent { power *= 10 }
        return power
    }

    /// Parses digits with an optional sign, point and exponent; nil if the text is invalid or the number too large.
    package init?(_ text: UnsafeRawBufferPointer) {
        guard !text.isEmpty, text.count <= Self.textBytesMax else { return nil }
        var index = 0
        var isNegative = false
        if text[0] == UInt8(ascii: "-") || text[0] == UInt8(ascii: "+") {
            isNegative = text[0] == UInt8(ascii: "-")
            index = 1
        }
        // Collect the digits, and count those after the decimal point.
        var digits: [UInt8] = []
        var fractionDigits = 0
        var hasPoint = false
        while index < text.count {
            let byte = text[index]
            if byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") {
                digits.append(byte - UInt8(ascii: "0"))
                if hasPoint { fractionDigits += 1 }
            } else if byte == UInt8(ascii: "."), !hasPoint {
                hasPoint = true
            } else {
                break
            }
            index += 1
        }
        guard !digits.isEmpty else { return nil }
        if index < text.count {
            guard text[index] == UInt8(ascii: "e") || text[index] == UInt8(ascii: "E"),
                let exponent = Self.exponent(UnsafeRawBufferPointer(rebasing: text[(index + 1)...]))
            else { return nil }
            fractionDigits -= exponent
        }
        guard let magnitude = Self.scale(digits, fractionDigits) else { return nil }
        scaled = isNegative ? -magnitude : magnitude
    }

    /// Whether the text is a number that Redis could add, but that this type cannot hold.
    package static func isPastLimits(_ text: UnsafeRawBufferPointer) -> Bool {
        text.count <= redisTextBytesMax && DecimalNumber(text) == nil && ScoreText.read(text)?.isFinite == true
    }

    private static func exponent(_ text: UnsafeRawBufferPointer) -> Int? {
        var digits = text[...]
        var isNegative = false
        if let sign = digits.first, sign == UInt8(ascii: "-") || sign == UInt8(ascii: "+") {
            isNegative = sign == UInt8(ascii: "-")
            digits = digits.dropFirst()
        }
        guard !digits.isEmpty, digits.count <= 4 else { return nil }
        var number = 0
        for byte in digits {
            guard byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") else { return nil }
            number = number * 10 + Int(byte - UInt8(ascii: "0"))
        }
        return isNegative ? -number : number
    }

    /// Converts a decimal number to an integer in units of 10⁻¹⁷; returns nil if the number is too large.
    ///
    /// The last `fractionDigits` digits are the ones after the decimal point.
    private static func scale(_ digits: [UInt8], _ fractionDigits: Int) -> Int128? {
        // Compute how many digits the scaled integer has. If the input has fewer digits, it is padded with zeros. If it
        // has more, the first dropped digit decides the rounding.
        let count = digits.count - fractionDigits + fractionDigitsMax
        guard count >= 0 else { return 0 }
        var magnitude: Int128 = 0
        for index in 0..<count {
            if index >= digits.count, magnitude == 0 { return 0 }
            // Check before multiplying, because `10 * bound` would overflow `Int128`.
            guard magnitude < tenthOfBound else { return nil }
            magnitude = magnitude * 10 + (index < digits.count ? Int128(digits[index]) : 0)
        }
        if count < digits.count, digits[count] >= 5 { magnitude += 1 }
        return magnitude < bound ? magnitude : nil
    }

    /// The sum; nil if it is too large.
    package func adding(_ other: DecimalNumber) -> DecimalNumber? {
        // Two valid numbers can overflow `Int128` when added, so check for that as well as for `bound`.
        let (sum, overflows) = scaled.addingReportingOverflow(other.scaled)
        return !overflows && sum.magnitude < Self.bound.magnitude ? DecimalNumber(scaled: sum) : nil
    }

    /// The number as text, without zeros at the end: `-0.5`, `12`, `3.14`.
    package var text: String {
        let unit = Self.powerOfTen(Self.fractionDigitsMax).magnitude
        let (whole, fraction) = scaled.magnitude.quotientAndRemainder(dividingBy: unit)
        var text = scaled < 0 ? "-\(whole)" : "\(whole)"
        if fraction != 0 {
            let digits = String(fraction)
            var tail = String(repeating: "0", count: Self.fractionDigitsMax - digits.count) + digits
            while tail.last == "0" { tail.removeLast() }
            text += "." + tail
        }
        return text
    }
}
