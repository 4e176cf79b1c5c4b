import CCipher
import KVBase

/// Encrypts one object piece by piece.
package struct Sealer {
    private let key: [UInt8]
    private var header: [UInt8]
    private var pending: [UInt8] = []
    private var index: UInt64 = 0

    /// Starts an object; `salt` is 32 bytes that no other object may have.
    package init(_ name: String, key: EncryptionKey, salt: [UInt8]) {
        precondition(salt.count == SealFormat.saltSize)
        self.key = key.derived(for: name, salt: salt)
        header = SealFormat.magic
        header.append(littleEndian: SealFormat.version)
        header += key.id + salt
        header.append(littleEndian: CRC32C.checksum(header))
    }

    /// Returns the next bytes of the encrypted object, which may be none.
    package mutating func seal(_ piece: [UInt8], isLast: Bool) throws(ObjectStoreError) -> [UInt8] {
        var sealed = header
        header = []
        let plain = pending.isEmpty ? piece : pending + piece
        var start = 0
        while plain.count - start >= SealFormat.chunkSize {
            sealed += try chunk(plain[start..<start + SealFormat.chunkSize], isLast: false)
            start += SealFormat.chunkSize
        }
        if isLast { sealed += try chunk(plain[start...], isLast: true) }
        pending = Array(plain[start...])
        return sealed
    }

    private mutating func chunk(_ plain: ArraySlice<UInt8>, isLast: Bool) throws(ObjectStoreError) -> [UInt8] {
        let nonce = SealFormat.nonce(ofChunk: index, isLast: isLast)
        index += 1
        var result = KV_GCM_FAILED
        let size = plain.count + SealFormat.tagSize
        // SAFETY: on success the call fills the whole buffer; otherwise the buffer is never read.
        let sealed = [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
            result = plain.withUnsafeBufferPointer {
                Int(kv_gcm_seal(key, nonce, $0.baseAddress, $0.count, buffer.baseAddress))
            }
            count = size
        }
        guard result == KV_GCM_DONE else { throw .noCipher }
        return sealed
    }
}

extension ObjectStoreError {
    static let noCipher = Self(.invalid, "libcrypto cannot run AES-256-GCM; check the installation of OpenSSL 3")
}
