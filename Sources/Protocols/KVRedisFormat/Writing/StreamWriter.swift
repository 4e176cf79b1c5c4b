import KVBase

/// Writes a stream in Redis's format, which StreamReader.swift describes.
///
/// It reads the entries twice, because the number of nodes precedes them. It holds one node at a time.
struct StreamWriter<Source: StreamSource> {
    private typealias Name = ArraySlice<UInt8>
    private typealias Node = [(id: StreamID, fields: [Name])]

    private let source: Source
    private let padsSizes: Bool
    private var nodeCount = 0
    private var entryCount = 0
    private var firstID: StreamID?
    /// Whether a field or value has a length that servers encode differently; see `PackedEntries.hasTwoForms`.
    private(set) var isAmbiguous = false

    /// `padsSizes` chooses the form of those lengths; see `Listpack`.
    init(_ source: Source, padsSizes: Bool) throws {
        (self.source, self.padsSizes) = (source, padsSizes)
        var fill = NodeFill()
        try source.forEachEntry { id, fields in
            if fill.startsNode(with: fields) { nodeCount += 1 }
            entryCount += 1
            if firstID == nil { firstID = id }
            if fields.contains(where: Listpack.hasTwoForms) { isAmbiguous = true }
        }
    }

    /// Appends the encoding `stream3`, which is the same as `stream2` if there are no consumers.
    func append(to output: inout RDBOutput) throws {
        try appendNodes(to: &output)
        let state = source.state
        output.bytes.append(length: UInt64(entryCount))
        for id in [state.lastID, firstID ?? .zero, state.lastDeletedID] { output.bytes.append(id: id) }
        output.bytes.append(length: UInt64(state.addedCount))
        let groups = try source.groups()
        output.bytes.append(length: UInt64(groups.count))
        for group in groups {
            output.bytes.append(string: group.name)
            output.bytes.append(id: group.lastID)
            output.bytes.append(length: UInt64(bitPattern: group.readCount ?? -1))
            try appendPending(in: group.name, to: &output)
            try appendConsumers(in: group.name, to: &output)
        }
    }

    private func appendNodes(to output: inout RDBOutput) throws {
        output.bytes.append(length: UInt64(nodeCount))
        var (fill, node) = (NodeFill(), Node())
        try source.forEachEntry { id, fields in
            if fill.startsNode(with: fields) {
                try append(node, to: &output)
                node.removeAll(keepingCapacity: true)
            }
            node.append((id, fields))
        }
        try append(node, to: &output)
    }

    /// Appends a stream node unless it is empty; an entry omits its field names if they match the first entry's.
    private func append(_ node: Node, to output: inout RDBOutput) throws {
        guard let (base, shared) = node.first else { return }
        let names = stride(from: 0, to: shared.count, by: 2)
        var pack = Listpack(padsSizes: padsSizes)
        for number in [node.count, 0, shared.count / 2] { pack.append(number: Int64(number)) }
        for index in names { pack.append(shared[index]) }
        pack.append(number: 0)
        for (id, fields) in node {
            let shares = fields.count == shared.count && names.allSatisfy { fields[$0] == shared[$0] }
            pack.append(number: shares ? StreamReader.hasSharedFields : 0)
            pack.append(number: Int64(bitPattern: id.milliseconds &- base.milliseconds))
            pack.append(number: Int64(bitPattern: id.sequence &- base.sequence))
            if shares {
                for index in names { pack.append(fields[index + 1]) }
            } else {
                pack.append(number: Int64(fields.count / 2))
                for field in fields { pack.append(field) }
            }
            pack.append(number: Int64(shares ? fields.count / 2 + 3 : fields.count + 4))
        }
        output.bytes.append(length: 16)
        output.bytes.append(rawID: base)
        output.bytes.append(string: pack.encoded)
        try output.drainIfFull()
    }

    private func appendPending(in group: Name, to output: inout RDBOutput) throws {
        let stated = try source.pendingCount(in: group)
        var found = 0
        output.bytes.append(length: UInt64(stated))
        try source.forEachPending(in: group) { id, deliveredAt, deliveries in
            output.bytes.append(rawID: id)
            output.bytes.append(littleEndian: deliveredAt)
            output.bytes.append(length: UInt64(deliveries))
            found += 1
            try output.drainIfFull()
        }
        try InconsistentSource.check(found, stated, "pending entries")
    }

    private func appendConsumers(in group: Name, to output: inout RDBOutput) throws {
        let consumers = try source.consumers(in: group)
        output.bytes.append(length: UInt64(consumers.count))
        for consumer in consumers {
            output.bytes.append(string: consumer.name)
            output.bytes.append(littleEndian: consumer.seenAt)
            output.bytes.append(littleEndian: consumer.activeAt == 0 ? -1 : consumer.activeAt)
            let stated = try source.ownedCount(of: consumer.name, in: group)
            var found = 0
            output.bytes.append(length: UInt64(stated))
            try source.forEachOwned(of: consumer.name, in: group) { id in
                output.bytes.append(rawID: id)
                found += 1
                try output.drainIfFull()
            }
            try InconsistentSource.check(found, stated, "entries of a consumer")
            try output.drainIfFull()
        }
    }
}

/// Divides a stream's entries into nodes, by the default limits of Redis.
private struct NodeFill {
    private static let entriesMax = 100
    private static let bytesMax = 4_096

    private var entries = 0
    private var bytes = 0

    /// Adds the next entry, and returns whether it is the first of a node.
    mutating func startsNode(with fields: [ArraySlice<UInt8>]) -> Bool {
        let size = fields.reduce(0) { $0 + $1.count }
        if entries == Self.entriesMax || bytes + size > Self.bytesMax { (entries, bytes) = (0, 0) }
        (entries, bytes) = (entries + 1, bytes + size)
        return entries == 1
    }
}

extension [UInt8] {
    fileprivate mutating func append(id: StreamID) {
        append(length: id.milliseconds)
        append(length: id.sequence)
    }

    fileprivate mutating func append(rawID id: StreamID) {
        append(littleEndian: id.milliseconds.byteSwapped)
        append(littleEndian: id.sequence.byteSwapped)
    }
}
