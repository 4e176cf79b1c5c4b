import KVBase

/// The libraries as FUNCTION DUMP returns them and FUNCTION RESTORE takes them.
package struct FunctionPayload: Equatable, Sendable {
    /// The version of Redis 7.0, which introduced functions.
    private static let version: UInt16 = 10

    package let sources: [[UInt8]]

    package init(_ sources: [[UInt8]]) { self.sources = sources }

    /// Decodes a payload whose sources have at most `bytesMax` bytes together.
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
