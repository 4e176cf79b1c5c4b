import KVBase
import KVRequests

// Commands on the entries of streams.

/// The options of XADD and XTRIM.
private struct TrimOptions {
    enum Bound {
        case length(Int)
        case firstID(StreamID)
    }

    var bound: Bound?
    var isApproximate = false
    /// The maximum number of entries to remove; 0 means no limit.
    var limit: Int?
    var createsStream = true
    var policy: ReferencePolicy?
    /// The index of the first argument after the options; for XADD, that is the entry's id.
    var end = 1
}

/// The id argument of XADD, which determines the id of the new entry.
private enum NewID {
    case automatic
    case nextSequence(milliseconds: UInt64)
    case exactly(StreamID)
}

extension CommandRun {
    /// XADD.
    func addEntry() throws {
        let options = try trimOptions()
        let wanted = options.end < arguments.count ? try newID(at: options.end) : .automatic
        try validate(options)
        let fields = min(options.end + 1, arguments.count)..<arguments.count
        guard !fields.isEmpty, fields.count.isMultiple(of: 2) else { throw ServiceError.wrongArity(.xadd) }
        if case .exactly(.zero) = wanted {
            throw ServiceError.refused("The ID specified in XADD must be greater than 0-0")
        }
        if appended == nil {
            appended = try stream(arguments[0]) ?? (options.createsStream ? createStream(arguments[0]) : nil)
        }
        guard let stream = appended else { return reply(.null) }
        let id = try resolve(wanted, after: stream.state.lastID)
        try stream.changeState { ($0.lastID, $0.addedCount) = (id, $0.addedCount.incremented) }
        try StreamEntry.withRecord(id, fields: fields) {
            arguments.view($0)
        } to: {
            // Entries sort after all other records, and the new id is the largest, so the record needs no search.
            try stream.records.insert($0, at: stream.records.count)
        }
        notice(.xadd, arguments[0])
        try trim(stream, options)
        try reply(id: id)
    }

    private func newID(at index: Int) throws -> NewID {
        if isOption(index, "*") { return .automatic }
        let text = arguments[index]
        guard text.suffix(2).matches("-*") else { return .exactly(try streamID(text)) }
        return .nextSequence(milliseconds: try streamID(text.dropLast() + "0".utf8).milliseconds)
    }

    private func resolve(_ wanted: NewID, after last: StreamID) throws -> StreamID {
        guard let next = last.next else {
            throw ServiceError.refused("The stream has exhausted the last possible ID, unable to add more items")
        }
        let id =
            switch wanted {
            // If the last id is in the future, increment its sequence number until the clock catches up.
            case .automatic: max(next, StreamID(workspace.context.time, 0))
            case .nextSequence(let time): StreamID(time, time == last.milliseconds ? next.sequence : 0)
            case .exactly(let id): id
            }
        guard id > last else {
            throw ServiceError.refused("The ID specified in XADD is equal or smaller than the target stream top item")
        }
        return id
    }

    /// XTRIM.
    func trimStream() throws {
        let options = try trimOptions()
        try validate(options)
        reply(try stream(arguments[0]).map { try trim($0, options) } ?? 0)
    }

    private var isTrimOnly: Bool { command == .xtrim || command == .xtrimWithPolicy }
    private var takesPolicy: Bool { command == .xaddWithPolicy || command == .xtrimWithPolicy }

    private func trimOptions() throws -> TrimOptions {
        var (options, index) = (TrimOptions(), 1)
        func count(_ name: String) throws -> Int {
            let count = try integer(index)
            guard count >= 0 else { throw ServiceError.refused("The \(name) argument must be >= 0.") }
            return count
        }
        while index < arguments.count {
            let isByLength = isOption(index, "MAXLEN", values: 1)
            if isByLength || isOption(index, "MINID", values: 1) {
                guard options.bound == nil else {
                    throw Self.badOptions("MAXLEN and MINID options at the same time are not compatible")
                }
                options.isApproximate = isOption(index + 1, "~", values: 1)
                index += options.isApproximate || isOption(index + 1, "=", values: 1) ? 2 : 1
                options.bound = isByLength ? .length(try count("MAXLEN")) : .firstID(try streamID(arguments[index]))
            } else if isOption(index, "LIMIT", values: 1) {
                index += 1
                options.limit = try count("LIMIT")
            } else if takesPolicy, options.policy == nil, let policy = referencePolicy(at: index) {
                options.policy = policy
            } else if isTrimOnly {
                throw ServiceError.syntax
            } else if isOption(index, "NOMKSTREAM") {
                options.createsStream = false
            } else {
                break
            }
            index += 1
        }
        options.end = index
        return options
    }

    private func validate(_ options: TrimOptions) throws {
        if options.bound == nil, options.limit ?? 0 > 0 {
            throw Self.badOptions("LIMIT cannot be used without specifying a trimming strategy")
        }
        if options.bound == nil, isTrimOnly {
            throw Self.badOptions("XTRIM must be called with a trimming strategy")
        }
        if options.limit != nil, !options.isApproximate {
            throw Self.badOptions("LIMIT cannot be used without the special ~ option")
        }
    }

    private static func badOptions(_ reason: String) -> ServiceError { .refused("syntax error, \(reason)") }

    /// Trims the stream as `options` specify, and returns the number of entries removed.
    @discardableResult
    private func trim(_ stream: StoredStream, _ options: TrimOptions) throws -> Int {
        guard let bound = options.bound else { return 0 }
        let start = try oldestEntry.rank ?? stream.entries().lowerBound
        oldestEntry.rank = start
        let entries = start..<stream.records.count
        var count =
            switch bound {
            case .length(let length): max(0, entries.count - length)
            case .firstID(let id): try entries.count - stream.ranks(StreamEntry.prefix, from: id).count
            }
        guard count > 0 else { return 0 }
        // A policy can keep entries that a consumer group still needs. MAXLEN may then remove later entries instead, so
        // all entries are candidates.
        let candidates = if case .length = bound { entries.count } else { count }
        if options.isApproximate { count = min(count, trimLimit(options)) }
        if let policy = options.policy, policy != .keepReferences {
            count = try stream.removeEntries(upTo: count, amongOldest: candidates, policy)
        } else {
            if options.isApproximate { count = try wholeBlocks(within: count, of: entries, stream) }
            try stream.records.remove(entries.prefix(count))
        }
        guard count > 0 else { return 0 }
        oldestEntry = (nil, nil)
        notice(.xtrim, arguments[0])
        return count
    }

    private var blockEntriesMax: Int {
        workspace.packedElementsMax > 0 ? workspace.packedElementsMax : StreamFormat.blockEntriesDefault
    }

    /// The maximum number of entries that approximate trimming removes.
    private func trimLimit(_ options: TrimOptions) -> Int {
        options.limit == 0 ? .max : options.limit ?? StreamFormat.blocksMax * blockEntriesMax
    }

    /// Rounds `count` down so that trimming stops at a block boundary.
    ///
    /// Block boundaries are counted from the first entry ever added to the stream.
    private func wholeBlocks(within count: Int, of entries: Range<Int>, _ stream: StoredStream) throws -> Int {
        let length = entries.count
        guard count < length else { return count }
        let fieldBytes = try oldestEntry.fieldBytes ?? stream.entry(at: entries.lowerBound).encodedFields.count
        oldestEntry.fieldBytes = fieldBytes
        let size = min(blockEntriesMax, max(1, StreamFormat.blockBytesMax / max(1, fieldBytes)))
        let removedBefore = max(0, Int(stream.state.addedCount) - length)
        return max(0, count - (removedBefore % size + count) % size)
    }

    /// XRANGE and XREVRANGE.
    func listEntries(isReversed: Bool) throws {
        let first = try bound(isReversed ? 2 : 1, isStart: true)
        let last = try bound(isReversed ? 1 : 2, isStart: false)
        var count = Int.max
        for index in stride(from: 3, to: arguments.count, by: 2) {
            guard isOption(index, "COUNT", values: 1) else { throw ServiceError.syntax }
            count = try integer(index + 1)
        }
        guard let stream = try stream(arguments[0]) else { return reply(.array(0)) }
        guard count > 0 else { return reply(.nullArray) }
        let ranks = try stream.ranks(StreamEntry.prefix, from: first, through: last)
        let wanted = isReversed ? ranks.suffix(count) : ranks.prefix(count)
        try list(wanted, of: stream.records, .entries, isReversed: isReversed)
    }

    /// XDEL.
    func deleteEntries() throws {
        guard let stream = try stream(arguments[0]) else { return reply(0) }
        var (count, largest) = (0, stream.state.lastDeletedID)
        for id in try arguments.dropFirst().map({ try streamID($0) }) {
            guard let entry = try stream.entry(id) else { continue }
            try stream.remove(entry)
            (count, largest) = (count + 1, max(largest, id))
        }
        try stream.changeState { $0.lastDeletedID = largest }
        if count > 0 { notice(.xdel, arguments[0]) }
        reply(count)
    }

    /// XSETID.
    func setLastID() throws {
        let id = try streamID(arguments[1])
        func require(atLeast other: StreamID, _ what: String) throws {
            guard id >= other else { throw ServiceError.refused("The ID specified in XSETID is smaller than \(what)") }
        }
        var (added, deleted): (Int?, StreamID) = (nil, .zero)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            if isOption(index, "ENTRIESADDED", values: 1) {
                added = try integer(index + 1)
                guard added ?? 0 >= 0 else { throw ServiceError.refused("entries_added must be positive") }
            } else if isOption(index, "MAXDELETEDID", values: 1) {
                deleted = try streamID(arguments[index + 1])
                try require(atLeast: deleted, "the provided max_deleted_entry_id")
            } else {
                throw ServiceError.syntax
            }
        }
        guard let stream = try stream(arguments[0]) else { throw ServiceError.noSuchKey }
        try require(atLeast: stream.state.lastDeletedID, "current max_deleted_entry_id")
        try require(atLeast: stream.lastEntry()?.id ?? .zero, "the target stream top item")
        if let added, added < (try stream.entries().count) {
            throw ServiceError.refused("The entries_added specified in XSETID is smaller than the target stream length")
        }
        try stream.changeState { state in
            state.lastID = id
            if let added { state.addedCount = Int64(added) }
            if deleted != .zero { state.lastDeletedID = deleted }
        }
        notice(.xsetid, arguments[0])
        reply(.ok)
    }
}
