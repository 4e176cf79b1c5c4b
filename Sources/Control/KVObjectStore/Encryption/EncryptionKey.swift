import KVBase
import KVDigest
import KVText

/// The 32 secret bytes of a key file.
package struct EncryptionKey: Sendable, CustomStringConvertible, CustomReflectable {
    private let bytes: [UInt8]
    /// Tells keys apart without revealing them.
    let id: [UInt8]

    package var description: String { "key \(id.hexText)" }
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Reads 32 bytes in hexadecimal, in base64 or as they are.
    /// - Throws: `invalid` if the file has another form, or its bytes are clearly not random.
    package init(file contents: [UInt8], path: String) throws(ObjectStoreError) {
        func refusal(_ reason: String) -> ObjectStoreError {
            ObjectStoreError(.invalid, "the key file \(path) \(reason); create a key with 'openssl rand -hex 32'")
        }
        // A binary key is seldom text. `xxd -p` wraps its lines.
        let text: String? = try? TextDecoder.text(of: contents).filter { !$0.isWhitespace }
        let decoded = text.flatMap { text in
            [UInt8](hexText: text) ?? Base64.decode(text) ?? Base64.decodeURLSafe(text.prefix { $0 != "=" })
        }
        if let decoded, decoded.count == SealFormat.keySize {
            bytes = decoded
        } else if contents.count >= SealFormat.keySize,
            [[], [10], [13, 10]].contains(contents[SealFormat.keySize...]),
            decoded == nil
        {
            bytes = Array(contents.prefix(SealFormat.keySize))
        } else if let decoded {
            throw refusal(decoded.isEmpty ? "is empty" : "holds \(decoded.count) bytes instead of 32")
        } else {
            throw refusal("does not hold 32 bytes in hexadecimal, in base64 or in binary")
        }
        guard !Self.isWeak(bytes) else { throw refusal("holds text or a pattern instead of random bytes") }
        id = Array(Digest.hmac(Array(SealFormat.keyIDLabel.utf8), key: bytes).prefix(SealFormat.keyIDSize))
    }

    /// Whether the bytes are clearly not random.
    ///
    /// A random key has about 30 distinct bytes, and about as many distinct differences between adjacent bytes. The
    /// chance of fewer than 16 is below 1 in 10^12.
    private static func isWeak(_ bytes: [UInt8]) -> Bool {
        bytes.allSatisfy { (0x20...0x7e).contains($0) || $0 == 10 || $0 == 13 } || Set(bytes).count < 16
            || Set(zip(bytes, bytes.dropFirst()).map { $1 &- $0 }).count < 16
    }

    /// The key of one object: the first block of HKDF-SHA-256, as in RFC 5869.
    func derived(for name: String, salt: [UInt8]) -> [UInt8] {
        Digest.hmac(Array((SealFormat.objectLabel + name).utf8) + [1], key: Digest.hmac(bytes, key: salt))
    }
}
