import KVBase
package import KVRequests

/// A fast path for an HSET, HINCRBY, SADD, LPUSH, RPUSH or ZADD of one element, if the collection stays packed.
///
/// SAFETY: it holds views into the request and the row; the caller keeps both alive and unchanged.
package struct PackedAddition: PackedEdit {
    package let type: ValueType
    package private(set) var size = 0
    private var number = 1

    private var cells: UnsafeRawBufferPointer
    private var count: Int
    /// The cell to replace, or an empty range at the insertion point.
    private var replaced: Range<Int>
    private var score: SortableScore?
    private var member: UnsafeRawBufferPointer
    private var value: UnsafeRawBufferPointer?
    /// Whether the field's value is `number` as text, instead of `value`.
    private var isSum = false
    /// The size of the new cell's value.
    private var valueBytes = 0

    package init?(_ request: CollectionRequest, on row: (kind: ValueKind, bytes: UnsafeRawBufferPointer)?) {
        switch request.command {
        case .hset, .hincrby: type = .hash
        case .sadd: type = .set
        case .lpush, .rpush: type = .list
        case .zadd: type = .sortedSet
        default: return nil
        }
        (cells, count, replaced, member) = (.init(start: nil, count: 0), 0, 0..<0, .init(start: nil, count: 0))
        if let row {
            guard let packed = Self.cells(of: row, type) else { return nil }
            (cells, count) = packed
        }
        guard (try? readArguments(request.encodedArguments)) == true, (try? place(request.command)) == true else {
            return nil
        }
        if request.command == .hincrby, (try? addToOldValue()) != true { return nil }
        if let value { valueBytes = 1 + (isSum ? CellWriter.size(ofDecimal: number) : value.count) }
        let cellBytes =
            cells.count - replaced.count + CellWriter.size(ofField: keyBytes) + CellWriter.size(ofField: valueBytes)
        guard count <= request.packedElementsMax, cellBytes <= CollectionFormat.packedBytesMax else { return nil }
        size = CellWriter.size(of: UInt64(count)) + cellBytes
    }

    package var reply: ResultToken { .integer(Int64(number)) }

    package func write(to bytes: UnsafeMutableRawBufferPointer) {
        var writer = CellWriter(bytes)
        writer.write(UInt64(count))
        writer.write(UnsafeRawBufferPointer(rebasing: cells[..<replaced.lowerBound]))
        writer.write(UInt64(keyBytes))
        if let score { writer.write(littleEndian: score.bits.byteSwapped) }
        writer.write(member)
        writer.write(UInt64(valueBytes))
        if let value {
            // Write the field's flags byte, which is 0 because the field has no expiry time.
            writer.write(0)
            if isSum { writer.write(decimal: number) } else { writer.write(value) }
        }
        writer.write(UnsafeRawBufferPointer(rebasing: cells[replaced.upperBound...]))
    }

    private var keyBytes: Int { member.count + (score == nil ? 0 : 8) }

    /// Returns whether the arguments are the key and exactly one element.
    @inline(__always)
    private mutating func readArguments(_ encoded: UnsafeRawBufferPointer) throws -> Bool {
        var reader = CellReader(encoded)
        _ = try reader.readView()
        if type.traits.hasScores {
            guard let number = ScoreText.read(try reader.readView()) else { return false }
            score = SortableScore(number)
        }
        member = try reader.readView()
        if type.traits.hasFields { value = try reader.readView() }
        return reader.isAtEnd
    }

    /// Turns the amount in `value` into the field's new value; returns false if the command must be refused.
    private mutating func addToOldValue() throws -> Bool {
        var old: Int64? = 0
        if !replaced.isEmpty {
            var cell = CellReader(UnsafeRawBufferPointer(rebasing: cells[replaced]))
            _ = try cell.readView()
            old = decimal(UnsafeRawBufferPointer(rebasing: try cell.readView().dropFirst()))
        }
        guard let old, let amount = value.flatMap(decimal) else { return false }
        let (sum, overflows) = old.addingReportingOverflow(amount)
        (number, isSum) = (Int(sum), true)
        return !overflows
    }

    /// Finds the position at which the element must be written.
    ///
    /// Returns true if this fast path can handle the element. That is the case for a new element, and for an existing
    /// hash field that has an inline value and no expiry time.
    @inline(__always)
    private mutating func place(_ command: CollectionCommand) throws -> Bool {
        var (reader, start) = (CellReader(cells), command == .lpush ? 0 : cells.count)
        while !type.traits.isPositional, !reader.isAtEnd {
            let offset = reader.offset
            var key = try reader.readView()
            let stored = try reader.readField()
            if let score {
                var entry = CellReader(key)
                let bits = try entry.readWord().byteSwapped
                key = entry.rest
                if offset < start, bits > score.bits || bits == score.bits && compare(key, member) > 0 {
                    start = offset
                }
            }
            guard key.hasSameBytes(as: member) else { continue }
            (replaced, number) = (offset..<reader.offset, 0)
            return type.traits.hasFields && !stored.isEmpty && cells[stored.lowerBound] == 0
        }
        (replaced, count) = (start..<start, count + 1)
        if type.traits.isPositional { number = count }
        return true
    }
}
