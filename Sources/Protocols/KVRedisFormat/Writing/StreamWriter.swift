import KVBase

/// Writes a stream in Redis's format, which StreamReader.swift describes.
///
/// It reads the entries twice, because the number of nodes precedes them. It holds one node at a time.
struct StreamWriter<Source: StreamSource> {
    private typealias Name = ArraySlice<UInt8>

    private let source: Source
    private let padsSizes: Bool
    private var tally = StreamTally()

    /// `padsSizes` chooses the form of those lengths; see `Listpack`.
    init(_ source: Source, padsSizes: Bool) throws {
        (self.source, self.padsSizes) = (source, padsSizes)
        try source.forEachEntry { id, fields in _ = tally.add(id, fields) }
    }

    /// Continues a stream whose entries are already encoded.
    init(_ source: Source, after nodes: StreamNodes) {
        (self.source, padsSizes, tally) = (source, nodes.padsSizes, nodes.tally)
    }

    var isAmbiguous: Bool { tally.isAmbiguous }

    /// Appends the encoding `stream3`, which is the same as `stream2` if there are no consumers.
    func append(to output: inout RDBOutput) throws {
        try appendNodes(to: &output)
        try appendStateAndGroups(to: &output)
    }

    func appendStateAndGroups(to output: inout RDBOutput) throws {
        let state = source.state
        output.bytes.append(length: UInt64(tally.entryCount))
        for id in [state.lastID, tally.firstID ?? .zero, state.lastDeletedID] { output.bytes.append(id: id) }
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
        output.bytes.append(length: UInt64(tally.nodeCount))
        var nodes = StreamNodes(padsSizes: padsSizes)
        try source.forEachEntry { id, fields in
            nodes.add(id, fields, to: &output.bytes)
            try output.drainIfFull()
        }
        nodes.closeNode(to: &output.bytes)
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

/// Encodes a stream's entries as they arrive.
struct StreamNodes {
    let padsSizes: Bool
    private(set) var tally = StreamTally()
    private var node: [(id: StreamID, fields: [ArraySlice<UInt8>])] = []

    init(padsSizes: Bool) { self.padsSizes = padsSizes }

    mutating func add(_ id: StreamID, _ fields: [ArraySlice<UInt8>], to bytes: inout [UInt8]) {
        if tally.add(id, fields) { closeNode(to: &bytes) }
        node.append((id, fields))
    }

    /// Appends the open node unless it is empty; an entry omits its field names if they match the first entry's.
    mutating func closeNode(to bytes: inout [UInt8]) {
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
        bytes.append(length: 16)
        bytes.append(rawID: base)
        bytes.append(string: pack.encoded)
        node.removeAll(keepingCapacity: true)
    }
}

/// Counts a stream's entries, and divides them into nodes by the default limits of Redis.
struct StreamTally {
    private static let entriesMax = 100
    private static let bytesMax = 4_096

    private(set) var nodeCount = 0
    private(set) var entryCount = 0
    private(set) var firstID: StreamID?
    /// Whether a field or value has a length that servers encode differently; see `PackedEntries.hasTwoForms`.
    private(set) var isAmbiguous = false
    /// These two describe the last node.
    private var entries = 0
    private var bytes = 0

    /// Adds the next entry, and returns whether it is the first of a node.
    mutating func add(_ id: StreamID, _ fields: [ArraySlice<UInt8>]) -> Bool {
        let size = fields.reduce(0) { $0 + $1.count }
        if entries == Self.entriesMax || bytes + size > Self.bytesMax { (entries, bytes) = (0, 0) }
        (entries, bytes) = (entries + 1, bytes + size)
        if entries == 1 { nodeCount += 1 }
        (entryCount, firstID) = (entryCount + 1, firstID ?? id)
        if fields.contains(where: Listpack.hasTwoForms) { isAmbiguous = true }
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
