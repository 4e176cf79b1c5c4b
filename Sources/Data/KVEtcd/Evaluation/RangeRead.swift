import KVBase

/// Writes the `RangeResponse` for one range.
struct RangeRead {
    /// The size after which an answer in key order continues in another part.
    static let partBytes = 2 << 20

    private let range: EtcdRange
    private let view: EtcdView
    private let revision: Int64
    private let limit: Int

    init(_ range: EtcdRange, _ view: EtcdView, isLaterPart: Bool = false) throws(EtcdRefusal) {
        (self.range, self.view) = (range, view)
        revision = range.revision > 0 ? range.revision : view.state.revision
        limit = range.limit > 0 ? Int(range.limit) : .max
        // A response that has begun survives a compaction, as long as its versions are stored.
        if isLaterPart, revision >= view.state.oldestEvents, revision <= view.state.revision { return }
        try view.state.checkIsReadable(revision)
    }

    func run(mayCut: Bool, into message: inout [UInt8]) throws -> RangeStop? {
        var walk = try KeyWalk(range.keys, at: revision, view)
        var visited: Int64 = 0
        func nextMatch() throws -> KeyWalk.Version? {
            while let version = try walk.next() {
                visited += 1
                if range.admits(version.head) { return version }
            }
            return nil
        }
        var stop: RangeStop?
        if !range.isCountOnly, range.isInKeyOrder {
            stop = try list(nextMatch, mayCut: mayCut, into: &message)
        } else if !range.isCountOnly {
            try sort(nextMatch, into: &message)
        }
        let isWhole = range.keys == .everything && revision == view.state.revision
        let count = try range.knownCount ?? (isWhole ? view.state.keyCount : visited + walk.countRest())
        message.append(field: 4, count)
        stop?.totalCount = count
        return stop
    }

    private func list(
        _ next: () throws -> KeyWalk.Version?,
        mayCut: Bool,
        into message: inout [UInt8]
    ) throws
        -> RangeStop?
    {
        var (lastKey, count): ([UInt8], Int64) = ([], 0)
        while let version = try next() {
            if count == limit || (mayCut && message.count >= Self.partBytes) {
                message.append(field: 3, count == limit)
                return RangeStop(lastKey: lastKey, returnedCount: count, totalCount: 0, isCut: count < limit)
            }
            try append(version, to: &message)
            (lastKey, count) = (version.key, count + 1)
        }
        return nil
    }

    private func append(_ version: KeyWalk.Version, to message: inout [UInt8]) throws {
        try view.charge(version.key.count)
        let value = range.isKeysOnly ? [] : try view.chargedValue(of: version.head)
        message.append(field: 2, key: version.key, version.head, value: value)
    }

    // MARK: Sorting

    private struct Candidate {
        let version: KeyWalk.Version
        /// Keys are sorted by `number` first, and then by the bytes.
        var number: Int64 = 0
        var bytes: ArraySlice<UInt8> = []

        var heldBytes: Int { version.key.count + bytes.count + MemoryLayout<Self>.size }

        func precedes(_ other: Candidate) -> Bool {
            number == other.number ? bytes.lexicographicallyPrecedes(other.bytes) : number < other.number
        }
    }

    /// Sorts the range's keys, holding only about twice the client's limit in memory, however long the range is.
    private func sort(_ next: () throws -> KeyWalk.Version?, into message: inout [UInt8]) throws {
        var (best, heldBytes, count): ([Candidate], Int, Int) = ([], 0, 0)
        func trim() {
            best = Array(best.ordered { range.order == .descending ? $1.precedes($0) : $0.precedes($1) }.prefix(limit))
            heldBytes = best.reduce(0) { $0 + $1.heldBytes }
        }
        // Without an order or a filter, etcd reads only one key more than the limit, and sorts those keys.
        let readsAll = range.order != .none || range.hasFilter
        while readsAll || count <= limit, let version = try next() {
            best.append(try candidate(version))
            (heldBytes, count) = (heldBytes + best[best.count - 1].heldBytes, count + 1)
            if best.count / 2 > limit { trim() }
            guard heldBytes <= 2 * EtcdLimits.workBytesMax else { throw EtcdRefusal.responseTooLarge }
        }
        trim()
        for candidate in best { try append(candidate.version, to: &message) }
        message.append(field: 3, count > limit)
    }

    private func candidate(_ version: KeyWalk.Version) throws -> Candidate {
        switch range.target {
        case .key: Candidate(version: version, bytes: version.key[...])
        case .version: Candidate(version: version, number: version.head.version)
        case .createRevision: Candidate(version: version, number: version.head.createRevision)
        case .modRevision: Candidate(version: version, number: version.head.place.revision)
        case .value where view.isApplying: Candidate(version: version, bytes: try view.chargedValue(of: version.head))
        case .value: Candidate(version: version, bytes: try view.value(of: version.head))
        }
    }
}

extension EtcdState {
    func checkIsReadable(_ wanted: Int64) throws(EtcdRefusal) {
        if wanted > revision { throw .futureRevision }
        if wanted < compacted { throw .compacted }
    }
}
