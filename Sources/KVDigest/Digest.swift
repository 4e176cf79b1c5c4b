import CDigest

/// Cryptographic hash functions.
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
    ///
    /// libcrypto offers it only through the functions that CDigest avoids.
    package static func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        let blockBytes = Int(KV_SHA256_BLOCK_BYTES)
        let short = key.count > blockBytes ? sha256(key) : key
        let block = short + [UInt8](repeating: 0, count: blockBytes - short.count)
        return sha256(block.map { $0 ^ 0x5c } + sha256(block.map { $0 ^ 0x36 } + message))
    }
}
