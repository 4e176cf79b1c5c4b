import CCipher
import KVBase

/// Decrypts one object piece by piece, and returns only bytes that it has authenticated.
package struct Unsealer {
    private let name: String
    private let location: String
    private let masterKey: EncryptionKey
    /// Known once the header has been read.
    private var key: [UInt8]?
    private var pending: [UInt8] = []
    private var index: UInt64 = 0

    package init(_ name: String, in location: String, key: EncryptionKey) {
        self.name = name
        self.location = location
        masterKey = key
    }

    /// Returns the next plain bytes, which may be none; only the last call shows that the object is whole.
    package mutating func open(_ piece: [UInt8], isLast: Bool) throws(ObjectStoreError) -> [UInt8] {
        pending += piece
        var start = 0
        if key == nil {
            guard pending.count >= SealFormat.headerSize || isLast else { return [] }
            key = try readHeader()
            start = SealFormat.headerSize
        }
        var plain: [UInt8] = []
        let size = SealFormat.chunkSize + SealFormat.tagSize
        while pending.count - start >= size {
            plain += try chunk(pending[start..<start + size], isLast: false)
            start += size
        }
        if isLast { plain += try chunk(pending[start...], isLast: true) }
        if start > 0 { pending = Array(pending[start...]) }
        return plain
    }

    private func readHeader() throws(ObjectStoreError) -> [UInt8] {
        let magic = SealFormat.magic
        let hasMagic = magic.starts(with: pending.prefix(magic.count))
        let notEncrypted = ObjectStoreError(
            .wrongKey,
            "\(location)/\(name) is not encrypted, but a key was given; \(ObjectStoreError.KeyRemedy.omit.rawValue)"
        )
        guard pending.count >= SealFormat.headerSize else { throw hasMagic ? damaged("it is truncated") : notEncrypted }
        // Compute the checksum over the expected magic instead of the stored one. If it matches, the object is
        // encrypted even if its magic is damaged.
        let checksum = CRC32C.checksum(magic + pending[magic.count..<SealFormat.checksumRange.lowerBound])
        let isIntact = checksum == number(at: SealFormat.checksumRange)
        guard hasMagic || isIntact else { throw notEncrypted }
        guard hasMagic, isIntact else { throw damaged("its header fails its checksum") }
        let version = number(at: SealFormat.versionRange)
        guard version == SealFormat.version else {
            throw ObjectStoreError(.invalid, "\(location)/\(name) has encryption format \(version); use a newer kv")
        }
        let id = Array(pending[SealFormat.keyIDRange])
        guard id == masterKey.id else {
            throw ObjectStoreError(
                .wrongKey,
                "\(location)/\(name) was encrypted with key \(id.hexText), but the key file holds \(masterKey);"
                    + " \(ObjectStoreError.KeyRemedy.replace.rawValue)"
            )
        }
        return masterKey.derived(for: name, salt: Array(pending[SealFormat.saltRange]))
    }

    private func number(at range: Range<Int>) -> UInt32 { pending[range].reversed().reduce(0) { $0 << 8 | UInt32($1) } }

    private mutating func chunk(_ sealed: ArraySlice<UInt8>, isLast: Bool) throws(ObjectStoreError) -> [UInt8] {
        guard let key, sealed.count >= SealFormat.tagSize else { throw damaged("it is truncated") }
        let nonce = SealFormat.nonce(ofChunk: index, isLast: isLast)
        var result = KV_GCM_FAILED
        let size = sealed.count - SealFormat.tagSize
        // SAFETY: on success the call fills the whole buffer; otherwise the buffer is never read.
        let plain = [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
            result = sealed.withUnsafeBufferPointer {
                Int(kv_gcm_open(key, nonce, $0.baseAddress, size, buffer.baseAddress))
            }
            count = size
        }
        guard result != KV_GCM_FAILED else { throw .noCipher }
        guard result == KV_GCM_DONE else {
            throw damaged("chunk \(index) fails authentication, so the object was changed, truncated or renamed")
        }
        index += 1
        return plain
    }

    private func damaged(_ reason: String) -> ObjectStoreError { .damaged(name, in: location, reason) }
}
