/// The layout of an encrypted object; see docs/formats/encryption.md.
enum SealFormat {
    static let magic = Array("KVSEALED".utf8)
    static let version: UInt32 = 1
    static let keySize = 32
    static let keyIDSize = 8
    static let saltSize = 32

    static let versionRange = 8..<12
    static let keyIDRange = 12..<20
    static let saltRange = 20..<52
    static let checksumRange = 52..<56
    static let headerSize = 56

    /// The plain bytes of every chunk but the last, which is shorter and may be empty.
    static let chunkSize = 64 << 10
    static let tagSize = 16

    static let keyIDLabel = "kv key id"
    static let objectLabel = "kv object 1 "

    static func nonce(ofChunk index: UInt64, isLast: Bool) -> [UInt8] {
        withUnsafeBytes(of: index.littleEndian, Array.init) + [0, 0, 0, isLast ? 1 : 0]
    }

    /// The plaintext size of an encrypted object of `size` bytes.
    ///
    /// An impossible `size` is not an error here; downloading the object reports it.
    static func plainSize(ofSealed size: UInt64) -> UInt64 {
        let body = size - min(size, UInt64(headerSize))
        let (chunks, rest) = body.quotientAndRemainder(dividingBy: UInt64(chunkSize + tagSize))
        return chunks * UInt64(chunkSize) + rest - min(rest, UInt64(tagSize))
    }
}
