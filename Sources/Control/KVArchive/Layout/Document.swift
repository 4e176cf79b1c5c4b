package import KVBackup

/// A value that is stored or sent as versioned JSON with a checksum.
package protocol Document: Codable, Sendable {
    /// The version that is written; all earlier ones are read too.
    static var formatVersion: Int { get }
}

private struct Envelope<Body: Codable>: Codable {
    let format: Int
    let body: Body
}

extension Document {
    package static var formatVersion: Int { ArchiveFormat.version }

    /// Decodes bytes that `name` identifies in errors.
    /// - Throws: `damage` if they are corrupt, `usage` if a newer release wrote them.
    package init(decoding bytes: [UInt8], _ name: String) throws(BackupError) {
        let envelope: Envelope<Self> = try ChecksummedJSON.decode(bytes, formatMax: Self.formatVersion, name)
        self = envelope.body
    }

    package func encoded() throws(BackupError) -> [UInt8] {
        try ChecksummedJSON.encode(Envelope(format: Self.formatVersion, body: self))
    }
}
