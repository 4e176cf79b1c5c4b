extension Double {
    /// The number as C's `%.*f` writes it: exact, with ties rounded to even.
    ///
    /// - Precondition: `decimals` is in `1...17`, and the number is not NaN.
    func text(decimals: Int) -> String {
        let minus = sign == .minus ? "-" : ""
        guard isFinite else { return minus + "inf" }
        // abs(self) * 10^decimals == scaled * 2^power
        let mantissa = significandBitPattern | (isNormal ? 1 << 52 : 0)
        let power = Swift.max(1, Int(exponentBitPattern)) - 1_075
        var scaled = (0..<decimals).reduce(UInt128(mantissa)) { number, _ in number * 10 }
        if power < 0 {
            let shift = Swift.min(-power, 127)
            let (whole, half) = (scaled >> shift, UInt128(1) << (shift - 1))
            let rest = scaled - whole << shift
            scaled = rest > half || (rest == half && !whole.isMultiple(of: 2)) ? whole + 1 : whole
        }
        var digits = String(scaled).utf8.reversed().map { $0 - UInt8(ascii: "0") }
        for _ in 0..<Swift.max(0, power) {
            var carry: UInt8 = 0
            for index in digits.indices {
                (carry, digits[index]) = (digits[index] * 2 + carry).quotientAndRemainder(dividingBy: 10)
            }
            if carry > 0 { digits.append(carry) }
        }
        digits += repeatElement(0, count: Swift.max(0, decimals + 1 - digits.count))
        var text = digits.map { $0 + UInt8(ascii: "0") }
        text.insert(UInt8(ascii: "."), at: decimals)
        return minus + String(decoding: text.reversed(), as: UTF8.self)
    }
}
