import KVBase

/// The complete result of a collection command, decoded into a tree for callers that are not performance-critical.
package enum CollectionResult: Equatable, Sendable {
    case null
    case ok
    case integer(Int64)
    case bytes([UInt8])
    case score(Double)
    /// An array or a set; maps and pairs are also represented this way, as flat lists.
    case list([CollectionResult])

    /// An upper bound on the nesting depth of any command's result.
    private static let depthMax = 8

    /// Decodes the value of a reply with the outcome `result`.
    ///
    /// - Throws: `tooLarge` if the reply is only the first part of a long one;
    ///   read such values with `CollectionCommand.page`.
    package init(_ reply: OwnedReply) throws(ServiceError) {
        guard reply.integer == 0 else {
            throw ServiceError(.tooLarge, "the reply is too long for one piece: ask for fewer elements")
        }
        do throws(DecodingError) {
            self = try (reply.value ?? []).withUnsafeBufferPointer { bytes throws(DecodingError) in
                var reader = ByteReader(UnsafeRawBufferPointer(bytes))
                return try Self.read(&reader, depth: 0)
            }
        } catch {
            throw ServiceError(.internalError, "the reply of a collection cannot be read: \(error)")
        }
    }

    private static func read(_ reader: inout ByteReader, depth: Int) throws(DecodingError) -> CollectionResult {
        guard depth < depthMax else { throw .invalid(offset: reader.offset, what: "results nested too deeply") }
        func values(_ count: Int, _ reader: inout ByteReader) throws(DecodingError) -> [CollectionResult] {
            var values: [CollectionResult] = []
            for _ in 0..<count { values.append(try read(&reader, depth: depth + 1)) }
            return values
        }
        switch try reader.readToken() {
        case .null, .nullArray: return .null
        case .ok: return .ok
        case .integer(let number): return .integer(number)
        case .bytes(let bytes), .decimal(let bytes): return .bytes(Array(bytes))
        case .score(let score): return .score(score)
        case .pair, .row: return .list(try values(2, &reader))
        case .array(let count), .set(let count), .table(let count): return .list(try values(count, &reader))
        case .map(let count): return .list(try values(2 * count, &reader))
        case .pairs(let count): return .list(try values(count, &reader).flatMap { $0.values ?? [] })
        case .moment(let milliseconds): return .integer(Int64(clamping: milliseconds))
        }
    }

    package var integer: Int64? { if case .integer(let number) = self { number } else { nil } }
    package var bytes: [UInt8]? { if case .bytes(let bytes) = self { bytes } else { nil } }
    package var score: Double? { if case .score(let score) = self { score } else { nil } }
    package var values: [CollectionResult]? { if case .list(let values) = self { values } else { nil } }
}
