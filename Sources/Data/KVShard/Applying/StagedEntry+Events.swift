import KVBase
import KVCollections
import KVRequests

// The keyspace events of writes. Only a leader with listeners records them, so they must not affect any outcome.

/// The keyspace events that a leader records while it applies entries.
package struct EventDemand: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Records all events, except the `new` event of a plain SET.
    package static let changes = EventDemand(rawValue: 1)
    /// Makes a plain SET read its key first, so that it can report the `new` event.
    package static let newKeys = EventDemand(rawValue: 2)
    /// Makes a plain SET check whether the old value had expired, so that it can report the `expired` event.
    ///
    /// The sweeper cannot report that event once the key has been overwritten.
    package static let expiries = EventDemand(rawValue: 4)
}

/// The command that has caused a range of an entry's events.
struct EventSource: Sendable {
    let ordinal: UInt32
    let bytes: Range<Int>
}

extension StagedEntry {
    /// Records the keyspace events for a single-key write that replaced `row`.
    ///
    /// Call it right after staging, while `known` still holds the old row.
    @inline(__always)
    mutating func reportEvents(of request: Request, _ row: KnownRow, _ answer: StagedReply) {
        guard answer.changed else { return }
        if demand.contains(.changes) { recordEvents(of: request, answer) } else { noteIfExpired(request.key, row) }
    }

    private mutating func recordEvents(of request: Request, _ answer: StagedReply) {
        let key = request.key
        let before = known[key].flatMap { $0.state == .present || $0.state == .absent ? $0 : nil }
        let wasLive = before?.isLive(at: mark.loggedTime)
        if let before { noteIfExpired(key, before) }
        guard answer.version != 0 else {
            if wasLive != false { events.append(request.operation == .evict ? .evicted : .del, key) }
            return
        }
        if wasLive == false { events.append(.new, key) }
        switch request.body {
        case .put(_, _, let expiry):
            events.append(.set, key)
            if expiry != .none, expiry != .keep { events.append(.expire, key) }
        case .expire: events.append(answer.expiresAt == 0 ? .persist : .expire, key)
        case .increment: events.append(.incrby, key)
        case .addDecimal: events.append(.incrbyfloat, key)
        case .append: events.append(.append, key)
        default: events.append(.setrange, key)
        }
    }

    /// Counts and reports an expiry if the key's old row had already expired.
    ///
    /// Call this whenever a row is removed or replaced.
    @inline(__always)
    mutating func noteIfExpired(_ key: UnsafeRawBufferPointer, _ before: KnownRow) {
        guard before.state == .present, !before.isLive(at: mark.loggedTime) else { return }
        // No client knows the key of an abandoned upload.
        if Database(of: key) != .system { expiredCount += 1 }
        if demand.contains(.changes) { events.append(.expired, key) }
    }
}

extension KeyEvents {
    /// Adds the events of RENAME, MOVE or COPY.
    mutating func append(
        rename source: UnsafeRawBufferPointer,
        to destination: UnsafeRawBufferPointer,
        _ options: RenameOptions,
        isNew: Bool
    ) {
        if isNew { append(.new, destination) }
        // A RESTORE in parts reports its own event.
        guard !UploadedValue.isTemporary(source) else { return }
        guard !options.contains(.keepsSource) else { return append(.copyTo, destination) }
        let isMove = Database(of: source) != Database(of: destination)
        append(isMove ? .moveFrom : .renameFrom, source)
        append(isMove ? .moveTo : .renameTo, destination)
    }
}
