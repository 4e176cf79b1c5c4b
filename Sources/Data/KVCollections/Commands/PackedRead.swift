import KVBase
package import KVRequests

/// A fast path that answers HGET, LRANGE and ZRANGE by rank directly from the row of a packed collection.
///
/// It must produce exactly the same reply as `CollectionEngine`. Unusual or invalid commands are left to the engine.
///
/// SAFETY: it holds a view into the request; the caller keeps those bytes alive and unchanged.
package struct PackedRead {
    private enum Selection {
        case field(UnsafeRawBufferPointer)
        case ranks(start: Int, stop: Int)
    }

    private let type: ValueType
    private let selection: Selection

    /// Returns nil unless the request is an HGET, LRANGE or ZRANGE with valid arguments and no options.
    package init?(_ request: CollectionRequest) {
        switch request.command {
        case .hget: type = .hash
        case .lrange: type = .list
        case .zrange: type = .sortedSet
        default: return nil
        }
        var reader = CellReader(request.encodedArguments)
        guard (try? reader.readField()) != nil, let first = try? reader.readView() else { return nil }
        if type.traits.hasFields {
            selection = .field(first)
        } else {
            guard let start = decimal(first), let stop = (try? reader.readView()).flatMap(decimal) else { return nil }
            selection = .ranks(start: Int(start), stop: Int(stop))
        }
        guard reader.isAtEnd else { return nil }
    }

    /// Passes the encoded reply to `body`.
    ///
    /// Does not call `body` unless the row is a packed collection of the type that the command expects.
    package func reply(
        from row: (kind: ValueKind, bytes: UnsafeRawBufferPointer),
        to body: (UnsafeRawBufferPointer) -> Void
    ) {
        guard let (cells, count) = PackedAddition.cells(of: row, type) else { return }
        switch selection {
        case .field(let name): try? reply(field: name, cells, to: body)
        case .ranks(let start, let stop):
            try? reply(ranks(from: start, through: stop, count: count), cells)?.withUnsafeBytes(body)
        }
    }

    private func reply(
        field name: UnsafeRawBufferPointer,
        _ cells: UnsafeRawBufferPointer,
        to body: (UnsafeRawBufferPointer) -> Void
    ) throws {
        var reader = CellReader(cells)
        while !reader.isAtEnd {
            let (key, stored) = (try reader.readView(), try reader.readView())
            guard key.hasSameBytes(as: name) else { continue }
            // The first byte holds the field's flags. If it is 0, the value follows directly.
            guard stored.first == 0 else { return }
            let value = UnsafeRawBufferPointer(rebasing: stored[1...])
            return CellWriter.lend(count: 1 + CellWriter.size(ofField: value.count)) { writer in
                writer.write(UInt64(ResultToken.bytesTag))
                writer.write(field: value)
            } to: {
                body($0)
            }
        }
        withUnsafeBytes(of: ResultToken.nullTag, body)
    }

    private func reply(_ wanted: Range<Int>, _ cells: UnsafeRawBufferPointer) throws -> [UInt8]? {
        let scoreBytes = type.traits.hasScores ? 8 : 0
        var (reader, tokens) = (CellReader(cells), [UInt8]())
        tokens.reserveCapacity(cells.count + 8)
        tokens.append(token: .array(wanted.count))
        for rank in 0..<wanted.upperBound {
            let entry = try reader.readView()
            _ = try reader.readField()
            guard entry.count >= scoreBytes else { return nil }
            if rank >= wanted.lowerBound { tokens.append(token: .bytes(.init(rebasing: entry[scoreBytes...]))) }
        }
        return tokens
    }
}
