import CDigest

/// Computes the SHA-256 of bytes that arrive in pieces.
package struct SHA256Stream: Sendable {
    private var state = [UInt8](repeating: 0, count: Int(KV_SHA256_STATE_BYTES))

    package init() { kv_sha256_begin(&state) }

    package mutating func add(_ bytes: [UInt8]) { kv_sha256_add(&state, bytes, bytes.count) }

    /// The digest of all bytes so far.
    package func finish() -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: Int(KV_SHA256_BYTES))
        kv_sha256_finish(state, &digest)
        return digest
    }
}
