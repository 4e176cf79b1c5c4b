package import KVBackup

/// A value that is stored or sent as versioned JSON with a checksum.
package protocol Document: Codable, Sendable {
    /// The lowest version that can describe the value.
    var formatVersion: Int { get }
    static var formatVersionMax: Int { get }
}

private struct Envelope<Body: Codable>: Codable {
    let format: Int
    let body: Body
}

extension Document {
    package var formatVersion: Int { ArchiveFormat.version }
    package static var formatVersionMax: Int { ArchiveFormat.version }

    /// Decodes bytes that `name` identifies in errors.
    /// - Throws: `damage` if they are corrupt, `usage` if a newer release wrote them.
    package init(decoding bytes: [UInt8], _ name: String) throws(BackupError) {
        let envelope: Envelope<Self> = try ChecksummedJSON.decode(bytes, formatMax: Self.formatVersionMax, name)
        self = envelope.body
    }

    package func encoded() throws(BackupError) -> [UInt8] {
        try ChecksummedJSON.encode(Envelope(format: formatVersion, body: self))
    }
}
