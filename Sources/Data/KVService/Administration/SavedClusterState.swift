package import KVBase

/// The part of group 0 that backups hold: users, persisted settings and eviction rules.
///
/// The schedule of backups is left out, so that a restored cluster does not write to the old cluster's destination. See
/// docs/formats/cluster-state.md.
package struct SavedClusterState: Sendable, Equatable {
    private static let version: UInt8 = 1
    private static let checksumBytes = 4

    package var access = AccessState()
    package var eviction = EvictionRules()
    /// The record of `StoredSettings`, as it is stored.
    package var settings: [UInt8] = []

    package init() {}

    /// The state with its checksum; equal states have equal bytes on every node.
    package var encoded: [UInt8] {
        var bytes = [Self.version]
        bytes.append(lengthPrefixed: access.encoded)
        bytes.append(lengthPrefixed: settings)
        eviction.encode(into: &bytes)
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        return bytes
    }

    /// Whether the bytes match their checksum; if intact bytes cannot be decoded, a newer release wrote them.
    package static func isIntact(_ bytes: [UInt8]) -> Bool {
        var expected = Array(bytes.dropLast(checksumBytes))
        expected.append(littleEndian: CRC32C.checksum(expected))
        return bytes.count > checksumBytes && bytes == expected
    }

    /// - Throws: `truncated`, `badVarint` or `invalid`.
    package init(decoding bytes: [UInt8]) throws(DecodingError) {
        guard Self.isIntact(bytes) else { throw .invalid(offset: 0, what: "the checksum of the cluster's state") }
        guard bytes[0] == Self.version else { throw .invalid(offset: 0, what: "cluster state of version \(bytes[0])") }
        (access, settings, eviction) = try bytes.withUnsafeBufferPointer { buffer throws(DecodingError) in
            var reader = ByteReader(.init(rebasing: UnsafeRawBufferPointer(buffer).dropLast(Self.checksumBytes)), at: 1)
            let access = try AccessState(try reader.readLengthPrefixed())
            let settings = Array(try reader.readLengthPrefixed())
            let eviction = try EvictionRules(&reader)
            guard reader.isAtEnd else { throw .invalid(offset: reader.offset, what: "bytes left over") }
            return (access, settings, eviction)
        }
    }
}
