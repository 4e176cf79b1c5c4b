package import KVBase

// The value of a request with the flag `uploaded`. docs/formats/strings.md
//
//   u32 length · u32 CRC32C of the value · key of the upload
//   key   the prefix of the system database · "upload:" · 32 hexadecimal digits · two bytes that select the slot

/// A reference to a value that was stored ahead of its write, under a temporary key in the same slot.
///
/// SAFETY: `key` is a view; the caller keeps the encoded reference alive while using it.
package struct UploadedValue {
    /// An upload expires this long after its last part, in case its node can no longer remove it.
    package static var lifeMilliseconds: UInt64 { UInt64(Limit.uploadMilliseconds.value) }

    private static let keyStart = Database.system.stored("upload:".utf8)
    private static let keyBytes = keyStart.count + 34

    package let length: Int
    package let key: UnsafeRawBufferPointer

    /// Decodes a reference; nil if the bytes have another form.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count == 8 + Self.keyBytes else { return nil }
        length = Int(UInt32(littleEndian: bytes.loadUnaligned(as: UInt32.self)))
        key = UnsafeRawBufferPointer(rebasing: bytes[8...])
        guard key.starts(with: Self.keyStart), length <= Limits.stringBytesMax else { return nil }
    }

    /// Whether a stored key is the temporary key of an upload.
    package static func isTemporary(_ key: UnsafeRawBufferPointer) -> Bool {
        key.count == keyBytes && key.starts(with: keyStart)
    }

    /// The key for the upload `number` of the client with the secret `owner`.
    package static func key(owner: UInt64, number: UInt64, in slot: Slot) -> [UInt8] {
        slot.key(startingWith: keyStart + digits(of: owner) + digits(of: number))
    }

    /// Encodes a reference.
    ///
    /// The checksum lets an idempotency token tell a retry from a write of another value.
    package static func reference(to key: [UInt8], length: Int, checksum: UInt32) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(length))
        bytes.append(littleEndian: checksum)
        return bytes + key
    }

    func belongs(to owner: UInt64) -> Bool { key.dropFirst(Self.keyStart.count).starts(with: Self.digits(of: owner)) }

    private static func digits(of number: UInt64) -> [UInt8] {
        let digits = Array(String(number, radix: 16).utf8)
        return repeatElement(UInt8(ascii: "0"), count: 16 - digits.count) + digits
    }
}
