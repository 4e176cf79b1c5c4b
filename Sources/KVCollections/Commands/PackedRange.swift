package import KVService

/// A shortcut for LRANGE and ZRANGE by rank on a packed collection, which answers straight from the stored row.
///
/// The reply must equal the engine's, byte for byte. Anything unusual or wrong is left to the engine.
package struct PackedRange {
    private let type: ValueType
    private let start: Int
    private let stop: Int

    /// Nil unless the request is one of the two commands, with two valid ranks and no option.
    package init?(_ request: CollectionRequest) {
        guard request.command == .lrange || request.command == .zrange else { return nil }
        var reader = CellReader(request.encodedArguments)
        guard (try? reader.readField()) != nil, let start = (try? reader.readView()).flatMap(decimal),
            let stop = (try? reader.readView()).flatMap(decimal), reader.isAtEnd
        else { return nil }
        (type, self.start, self.stop) = (request.command == .lrange ? .list : .sortedSet, Int(start), Int(stop))
    }

    /// The reply's tokens; nil unless the row is a packed collection of the command's type.
    package func reply(from row: (kind: ValueKind, bytes: UnsafeRawBufferPointer)) -> [UInt8]? {
        guard let (cells, count) = PackedAddition.cells(of: row, type) else { return nil }
        let (wanted, scoreBytes) = (ranks(from: start, through: stop, count: count), type == .sortedSet ? 8 : 0)
        var (reader, tokens) = (CellReader(cells), [UInt8]())
        tokens.reserveCapacity(cells.count + 8)
        tokens.append(token: .array(wanted.count))
        for rank in 0..<wanted.upperBound {
            guard let entry = try? reader.readView(), entry.count >= scoreBytes, (try? reader.readField()) != nil else {
                return nil
            }
            if rank >= wanted.lowerBound { tokens.append(token: .bytes(.init(rebasing: entry[scoreBytes...]))) }
        }
        return tokens
    }
}
