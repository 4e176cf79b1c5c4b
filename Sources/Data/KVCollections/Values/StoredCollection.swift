import KVBase
import KVRequests

struct Element {
    /// The name of a hash field, a member of a set or sorted set, or an element of a list.
    var member: Bytes
    var value: Bytes = []
    var score: Double = 0
    /// The expiry time of a hash field, or 0 if the field never expires.
    var expiresAt: UInt64 = 0
}

/// A hash, list, set, sorted set or stream, opened for one command.
///
/// | type       | table                     | tree                                     |
/// |------------|---------------------------|------------------------------------------|
/// | hash       | field → value             | expiry and field; only if spread         |
/// | list       |                           | the elements                             |
/// | set        | member                    |                                          |
/// | sorted set | member → score, if spread | score and member                         |
/// | stream     |                           | records; see `StoredStream`              |
///
/// A collection starts *packed* in its key's row. Once it outgrows that row it is *spread* over pages, and it stays
/// spread.
final class StoredCollection {
    let key: Bytes
    let type: ValueType
    var expiresAt: UInt64 = 0
    var space: PageSpace
    var table = MemberTable()
    var tree: CountedTree
    var isChanged = false
    /// Whether a field of the hash may have an expiry.
    var hasFieldExpiries = false
    /// Fields that have expired but are still stored.
    var expiredCount = 0

    /// A sanity limit on the tree's height, far above that of any real tree.
    private static let heightMax = 64

    init(_ key: Bytes, _ type: ValueType, _ workspace: Workspace) {
        self.key = key
        self.type = type
        space = PageSpace(workspace: workspace, of: key)
        tree = CountedTree(isOrdered: !type.traits.isPositional)
    }

    convenience init(_ key: Bytes, _ row: KeyRow, _ workspace: Workspace) throws {
        self.init(key, row.kind.type, workspace)
        expiresAt = row.expiresAt
        try row.bytes.withUnsafeBytes { bytes in
            var reader = CellReader(bytes)
            try row.kind.isSpread ? readSpread(&reader) : readPacked(&reader)
        }
        hasFieldExpiries = row.kind.firstFieldExpiry != 0
        let context = workspace.context
        guard row.kind.hasExpiredFields(at: context.wallTime) else { return }
        expiredCount = try countFields(expiredAt: context.time)
        guard count > 0 else { throw DecodingError.inconsistent("no field left") }
        if context.wallTime > context.time, try countFields(expiredAt: context.wallTime) != expiredCount {
            throw Interruption.needsTime
        }
    }

    /// Whether the collection is ordered, so that its elements can be addressed by rank.
    var isRanked: Bool { type.traits.isRanked }
    /// The number of elements that clients see.
    var count: Int { isRanked ? tree.count : table.count - expiredCount }
    var time: UInt64 { space.workspace.context.time }

    // MARK: The key's row

    private func readPacked(_ reader: inout CellReader) throws {
        let count = try reader.readCount()
        let cells = Page(Array(reader.rest))
        guard (1...max(1, cells.size)).contains(count) else { throw DecodingError.inconsistent("a count of \(count)") }
        if isRanked {
            (tree.root, tree.count) = (cells, count)
        } else {
            (table.packed, table.count, table.byteCount) = (cells, count, cells.size)
        }
    }

    private func readSpread(_ reader: inout CellReader) throws {
        space.id = try reader.readWord()
        table.seed = try reader.readWord()
        space.nextNode = UInt64(try reader.readCount())
        table.bucketCount = try reader.readCount()
        table.count = try reader.readCount()
        table.byteCount = try reader.readCount()
        tree.count = try reader.readCount()
        tree.height = try reader.readCount()
        tree.root = Page(Array(reader.rest))
        guard space.isSpread, (1...1 << 31).contains(table.bucketCount), tree.height <= Self.heightMax, count > 0 else {
            throw DecodingError.inconsistent("an impossible header")
        }
    }

    /// The key's row as it is now; nil if no element is left.
    func row() throws -> KeyRow? {
        guard count > 0 else { return nil }
        var row = KeyRow(kind: ValueKind(type), expiresAt: expiresAt, bytes: [])
        row.kind.isSpread = space.isSpread
        if hasFieldExpiries { (row.kind.firstFieldExpiry, row.kind.lastFieldExpiry) = try fieldExpiries() }
        row.bytes = space.isSpread ? spreadBytes : packedBytes
        return row
    }

    private var packedBytes: [UInt8] {
        let (cells, count) = isRanked ? (tree.root, UInt64(tree.count)) : (table.packed, UInt64(table.count))
        return CellWriter.make(count: CellWriter.size(of: count) + cells.size) { writer in
            writer.write(count)
            cells.bytes.withUnsafeBytes { writer.write($0) }
        }
    }

    private var spreadBytes: [UInt8] {
        let numbers = [Int(space.nextNode), table.bucketCount, table.count, table.byteCount, tree.count, tree.height]
        let numberBytes = numbers.reduce(0) { $0 + CellWriter.size(of: UInt64($1)) }
        return CellWriter.make(count: 16 + numberBytes + tree.root.size) { writer in
            writer.write(littleEndian: space.id)
            writer.write(littleEndian: table.seed)
            for number in numbers { writer.write(UInt64(number)) }
            tree.root.bytes.withUnsafeBytes { writer.write($0) }
        }
    }

    /// Stores the collection's row in the workspace, if the collection has changed.
    @export(interface)
    func save() throws {
        guard isChanged else { return }
        let (workspace, row) = (space.workspace, try row())
        // An empty collection has no pages left to garbage-collect, so delete its head row now.
        if space.isSpread, table.count == 0, tree.count == 0 { try workspace.set(space.key(.head), to: nil) }
        if try row != nil || workspace.row(of: key) != nil { workspace.set(key, to: row) }
    }

    /// Drops all elements in constant time; the collector removes their pages later.
    func removeAll() {
        space = PageSpace(workspace: space.workspace, of: key)
        table = MemberTable()
        tree = CountedTree(isOrdered: tree.isOrdered)
        expiredCount = 0
        isChanged = true
    }

    /// Records a change, and spreads the collection over pages if it no longer fits into its key's row.
    @inline(__always)
    func changed() throws {
        isChanged = true
        if !space.isSpread { try spreadIfTooLarge() }
    }

    @inline(never)
    private func spreadIfTooLarge() throws {
        let workspace = space.workspace
        let (elements, bytes) = (tree.count + table.count, tree.root.size + table.packed.size)
        guard elements > workspace.packedElementsMax || bytes > CollectionFormat.packedBytesMax else { return }
        space.id = workspace.makeID()
        try workspace.set(space.key(.head), to: Array(key))
        let packed = isRanked ? tree.root : table.packed
        var draws = Draws(seed: workspace.context.secret, ~(space.id &- workspace.context.revisionOrigin))
        table = MemberTable(seed: draws.next(), bucketCount: 1)
        for cell in type.traits.hasDistinctMembers ? try packed.cells() : [] {
            let (key, value) = (packed.key(of: cell), packed.value(of: cell))
            switch type {
            case .hash: try store(key, field: try Field(value))
            case .sortedSet: try table.set(key.dropFirst(8), to: key.prefix(8), space)
            default: try table.set(key, to: [], space)
            }
        }
        try tree.settleRoot(&space)
    }
}
