import KVRedisFormat

/// Redis's own formats: RDB files, and the payloads of RESTORE.
enum RedisFormatTargets {
    static let all = [
        FuzzTarget(name: "rdb", seeds: { [fileSeed] }, run: readFile),
        FuzzTarget(name: "dump-payload", seeds: { payloadSeeds }, run: readPayload),
    ]

    /// Payloads without their checksums; the corpus has the compact encodings, as Redis wrote them.
    private static var payloadSeeds: [[UInt8]] {
        let element = RedisElement(Array("member".utf8), value: Array("value".utf8), score: 1.5, expiresAt: 9)
        return RedisType.allCases.map { type in
            Array(DumpPayload(type, Array(repeating: element, count: type == .string ? 1 : 3)).encoded().dropLast(8))
        }
    }

    private static var fileSeed: [UInt8] {
        var file = Array("REDIS0012".utf8)
        for payload in payloadSeeds {
            file += [payload[0], 1, UInt8(ascii: "k")]
            file += payload.dropFirst().dropLast(2)
        }
        return file + [0xff] + [UInt8](repeating: 0, count: 8)
    }

    private static func readFile(_ bytes: UnsafeRawBufferPointer) {
        var rest = Array(bytes)[...]
        var reader = RDBReader {
            defer { rest = rest.dropFirst(61) }
            return Array(rest.prefix(61))
        }
        while let item = try? reader.next() {
            guard case .part(let part) = item else { continue }
            require((1...RDBFormat.partElementsMax).contains(part.elements.count), "a part is empty or too long")
        }
    }

    /// Adds the checksum, so that changed input reaches the decoder.
    private static func readPayload(_ bytes: UnsafeRawBufferPointer) {
        guard let value = try? DumpPayload(decoding: DumpPayload.withChecksum(Array(bytes))) else { return }
        require((try? DumpPayload(decoding: value.encoded())) == value, "a value does not read back")
    }
}
