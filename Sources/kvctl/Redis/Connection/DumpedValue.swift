import KVRedisFormat

/// A value that Redis has returned for DUMP, with a verified checksum.
struct DumpedValue {
    let key: RedisKey
    private let spool = Spool()
    private let version: RDBVersion
    private let valueBytes: UInt64

    /// Receives a payload of `byteCount` bytes.
    init(of key: RedisKey, byteCount: UInt64, from link: RedisLink) throws {
        var (check, left) = (PayloadCheck(), byteCount)
        while left > 0 {
            let piece = try link.readPiece(atMost: left)
            left -= UInt64(piece.count)
            check.add(piece)
            try spool.append(piece)
        }
        // Skips the CRLF after the payload.
        try link.skip(2)
        guard let version = check.version else {
            throw link.unexpected("a wrong checksum in the DUMP of \(Self.shown(key))")
        }
        (self.key, self.version, valueBytes) = (key, version, check.valueBytes)
    }

    /// Decodes the value part by part; this works only once.
    func forEachItem(_ body: (RDBItem) throws -> Void) throws {
        var reader = RDBReader(payloadOf: key, version: version, spool.read)
        while let item = try reader.next(outcome: "it is the DUMP of \(Self.shown(key))") { try body(item) }
        guard reader.offset == valueBytes else {
            let problem = "Redis sent a DUMP of \(Self.shown(key)) that does not end with its value"
            throw CtlFailure(.error, "source_protocol", "\(problem); use a newer kvctl")
        }
    }

    private static func shown(_ key: RedisKey) -> String { shownText(Array(key.name.prefix(100))) }
}
