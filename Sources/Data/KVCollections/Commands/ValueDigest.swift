import CLibXXHash

/// The digest that DIGEST returns, and that IFDEQ and IFDNE compare with.
enum ValueDigest {
    static let digitCount = 16

    /// The 64-bit XXH3 hash, in lower-case hexadecimal digits.
    ///
    /// All replicas get the same result, because XXH3's output is frozen since xxHash 0.8.0.
    static func text(of value: [UInt8]) -> Bytes {
        let digits = String(XXH3_64bits(value, value.count), radix: 16)
        return Bytes(text: String(repeating: "0", count: digitCount - digits.utf8.count) + digits)
    }
}
