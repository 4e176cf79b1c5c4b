import KVBase

/// The next bytes of a snapshot file. docs/formats/etcd.md
package struct EtcdSnapshotPiece: Equatable, Sendable {
    /// The revision of the whole snapshot.
    package var revision: Int64 = 0
    /// The size of all later pieces.
    package var bytesLeft = 0
    /// Empty while the file's size is not known yet.
    package var bytes: [UInt8] = []

    package var isLast: Bool { !bytes.isEmpty && bytesLeft == 0 }

    package init() {}

    package var encoded: [UInt8] {
        var encoded: [UInt8] = []
        encoded.reserveCapacity(bytes.count + 32)
        encoded.append(varints: UInt64(revision), UInt64(bytesLeft))
        encoded.append(lengthPrefixed: bytes)
        return encoded
    }

    /// - Throws: a `DecodingError`.
    package init(decoding encoded: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(encoded)
        (revision, bytesLeft) = (Int64(clamping: try reader.readVarint()), Int(clamping: try reader.readVarint()))
        bytes = [UInt8](try reader.readLengthPrefixed())
    }
}
