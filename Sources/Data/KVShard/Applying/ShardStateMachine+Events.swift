import KVBase
import KVCollections
import KVRequests

// The keyspace events of writes. Only a leader with listeners records them, so they must not affect any outcome.

/// The keyspace events that a leader records while it applies entries.
package struct EventDemand: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    /// All events, except that a plain SET does not tell whether its key is new.
    package static let changes = EventDemand(rawValue: 1)
    /// A plain SET reads its key, to report whether the key is new.
    package static let newKeys = EventDemand(rawValue: 2)
    /// A plain SET reads a key that may have expired, because the sweeper cannot report an overwritten key.
    package static let expiries = EventDemand(rawValue: 4)
}

extension ShardStateMachine {
    /// Whether a request must read its key's row only to report events.
    @inline(__always)
    func looksForNewKey(_ request: Request) -> Bool {
        guard demand.contains(.newKeys) || demand.contains(.expiries), request.operation == .put else { return false }
        return demand.contains(.newKeys) || mark.flags.contains(.holdsExpiries)
    }

    /// Records the events of a write to one key that has just been staged; `known` still has the row from before.
    func recordEvents(of request: Request, _ answer: StagedReply) {
        let key = request.key
        let before = known[BorrowedKey(key)].flatMap { $0.state == .present || $0.state == .absent ? $0 : nil }
        if let before { noteIfExpired(key, before) }
        guard answer.version != 0 else {
            if before.map(isLive) != false { events.append(.del, key) }
            return
        }
        if before.map(isLive) == false { events.append(.new, key) }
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

    /// Reports the expiry of a key whose row is being removed or replaced.
    @inline(__always)
    func noteIfExpired(_ key: @autoclosure () -> UnsafeRawBufferPointer, _ before: KnownRow) {
        guard before.state == .present, !isLive(before) else { return }
        expiredCount += 1
        if demand.contains(.changes) { events.append(.expired, key()) }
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
        guard !options.contains(.keepsSource) else { return append(.copyTo, destination) }
        let isMove = Database(of: source) != Database(of: destination)
        append(isMove ? .moveFrom : .renameFrom, source)
        append(isMove ? .moveTo : .renameTo, destination)
    }
}
