extension StringProtocol {
    var trimmed: String {
        let rest = drop(while: \.isWhitespace)
        return String(rest.dropLast(rest.reversed().prefix(while: \.isWhitespace).count))
    }

    /// The rest after `prefix`, ignoring case; nil if the text starts differently.
    func dropping(_ prefix: String) -> String? {
        self.prefix(prefix.count).lowercased() == prefix ? String(dropFirst(prefix.count)) : nil
    }
}

extension [UInt8] {
    var hexText: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }

    init?(hexText: some StringProtocol) {
        let digits = hexText.compactMap { $0.isASCII ? $0.hexDigitValue : nil }
        guard digits.count == hexText.count, digits.count.isMultiple(of: 2) else { return nil }
        self = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }
}
