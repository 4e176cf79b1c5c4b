import CDigest

package enum Digest {
    /// SHA-1 is broken, so use it only if a protocol requires it.
    package static func sha1(_ bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: Int(KV_SHA1_BYTES))
        kv_sha1(bytes, bytes.count, &digest)
        return digest
    }

    package static func sha256(_ bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: Int(KV_SHA256_BYTES))
        kv_sha256(bytes, bytes.count, &digest)
        return digest
    }

    /// HMAC-SHA-256, as in RFC 2104.
    package static func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: Int(KV_SHA256_BYTES))
        kv_hmac_sha256(key, key.count, message, message.count, &digest)
        return digest
    }
}
