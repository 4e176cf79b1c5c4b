import KVDigest

/// A bearer token, written as `kv1.<id>.<secret>` with 16 and 64 hexadecimal digits.
package struct AccessToken: Sendable, Equatable {
    static let beginning = Array("kv1.".utf8)

    package let id: UInt64
    /// 32 random bytes, which nobody but the owner keeps.
    package let secret: [UInt8]

    /// The SHA-256 of the secret, which the cluster stores instead of the secret.
    package var digest: [UInt8] { Digest.sha256(secret) }

    package init(id: UInt64, secret: [UInt8]) {
        self.id = id
        self.secret = secret
    }

    /// Returns nil if the text is not a token.
    package init?(_ text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0].elementsEqual("kv1".utf8), parts[1].count == 16, parts[2].count == 64,
            let id = UInt64(String(decoding: parts[1], as: UTF8.self), radix: 16)
        else { return nil }
        var secret: [UInt8] = []
        let digits = Array(parts[2])
        for offset in stride(from: 0, to: digits.count, by: 2) {
            guard let high = Character(UnicodeScalar(digits[offset])).hexDigitValue,
                let low = Character(UnicodeScalar(digits[offset + 1])).hexDigitValue
            else { return nil }
            secret.append(UInt8(high << 4 | low))
        }
        self.init(id: id, secret: secret)
    }

    /// The text form that the owner receives.
    package var text: String {
        let idDigits = String(id, radix: 16)
        let digits = secret.map { byte in (byte < 16 ? "0" : "") + String(byte, radix: 16) }.joined()
        return "kv1.\(String(repeating: "0", count: 16 - idDigits.count))\(idDigits).\(digits)"
    }
}
