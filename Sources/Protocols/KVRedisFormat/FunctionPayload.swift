import KVBase

/// The serialized function libraries that FUNCTION DUMP returns and FUNCTION RESTORE accepts.
package struct FunctionPayload: Equatable, Sendable {
    /// The RDB format version of Redis 7.0, the release that introduced functions.
    private static let version: UInt16 = 10

    package let sources: [[UInt8]]

    package init(_ sources: [[UInt8]]) { self.sources = sources }

    /// Decodes a payload; the total size of its library sources must not exceed `bytesMax`.
    package init(decoding payload: [UInt8], bytesMax: Int) throws(DumpPayload.Failure) {
        let body = try DumpPayload.verified(payload).body
        var pieces = [body]
        var input = RDBInput { pieces.popLast() ?? [] }
        var (sources, bytes): ([[UInt8]], Int) = ([], 0)
        while input.offset < UInt64(body.count) {
            guard (try? input.readByte()) == RDBOpcode.functions.rawValue, let source = try? input.readString() else {
                throw .badData
            }
            guard !input.hasSkippedString, source.count <= bytesMax - bytes else { throw .tooLarge }
            guard !source.isEmpty else { throw .badData }
            bytes += source.count
            sources.append(source)
        }
        self.sources = sources
    }

    package func encoded() -> [UInt8] {
        var bytes: [UInt8] = []
        for source in sources {
            bytes.append(RDBOpcode.functions.rawValue)
            bytes.append(string: source)
        }
        bytes.append(littleEndian: Self.version)
        return DumpPayload.withChecksum(bytes)
    }
}
