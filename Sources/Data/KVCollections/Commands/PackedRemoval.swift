import KVBase
package import KVRequests

/// A fast path for an HDEL, SREM, ZREM, LPOP, RPOP or LREM that removes one element from a packed collection.
///
/// SAFETY: it holds views into the row; the caller keeps those bytes alive and unchanged.
package struct PackedRemoval: PackedEdit {
    package let type: ValueType
    package private(set) var reply = ResultToken.integer(1)
    private let cells: UnsafeRawBufferPointer
    /// The number of elements left after the removal.
    private let count: Int
    private var removed = 0..<0

    package init?(_ request: CollectionRequest, on row: (kind: ValueKind, bytes: UnsafeRawBufferPointer)?) {
        switch request.command {
        case .hdel: type = .hash
        case .srem: type = .set
        case .lpop, .rpop, .lrem: type = .list
        case .zrem: type = .sortedSet
        default: return nil
        }
        guard let row, let packed = Self.cells(of: row, type), packed.count <= request.packedElementsMax else {
            return nil
        }
        (cells, count) = (packed.cells, packed.count - 1)
        guard (try? find(request)) == true, (count == 0) == (removed.count == cells.count) else { return nil }
    }

    package var size: Int { count == 0 ? 0 : CellWriter.size(of: UInt64(count)) + cells.count - removed.count }

    package func write(to bytes: UnsafeMutableRawBufferPointer) {
        guard count > 0 else { return }
        var writer = CellWriter(bytes)
        writer.write(UInt64(count))
        writer.write(UnsafeRawBufferPointer(rebasing: cells[..<removed.lowerBound]))
        writer.write(UnsafeRawBufferPointer(rebasing: cells[removed.upperBound...]))
    }

    /// Locates the element to remove.
    ///
    /// Returns false if the element does not exist, or if the fast path cannot handle the request.
    private mutating func find(_ request: CollectionRequest) throws -> Bool {
        var arguments = CellReader(request.encodedArguments)
        _ = try arguments.readView()
        var (takesLast, wanted) = (request.command == .rpop, UnsafeRawBufferPointer?.none)
        if request.command == .lrem {
            guard let number = decimal(try arguments.readView()), number == 1 || number == -1 else { return false }
            takesLast = number < 0
        }
        if request.command != .lpop, request.command != .rpop { wanted = try arguments.readView() }
        guard arguments.isAtEnd else { return false }

        var reader = CellReader(cells)
        while !reader.isAtEnd, takesLast || removed.isEmpty {
            let start = reader.offset
            var key = CellReader(try reader.readView())
            let value = try reader.readView()
            if type.traits.hasScores { _ = try key.readWord() }
            if let wanted, !key.rest.hasSameBytes(as: wanted) { continue }
            // The first byte of a hash value holds the field's flags. If any flag is set, `CollectionEngine` must
            // handle the command.
            guard !type.traits.hasFields || value.first == 0 else { return false }
            removed = start..<reader.offset
            if wanted == nil { reply = .bytes(key.rest) }
        }
        return !removed.isEmpty
    }
}
