import KVRequests

// The keyspace events of a command. Only a leader with listeners records them, so they must not affect the outcome.

extension CommandRun {
    /// Records a keyspace event.
    ///
    /// If a command never calls this, its `usualEvent` is recorded instead.
    func notice(_ event: KeyEvent, _ key: @autoclosure () -> Bytes) {
        if workspace.context.recordsEvents { notices.append((event, key())) }
    }

    /// The command's events in Redis's order: new keys, then changes, then deleted keys.
    func events(of changes: RowChanges) throws -> KeyEvents {
        var events = KeyEvents()
        func add(_ event: KeyEvent, _ key: Bytes) { key.withUnsafeBytes { events.append(event, $0) } }
        for (key, row) in changes.keys where try row != nil && workspace.uncountedRow(of: key) == nil { add(.new, key) }
        for (event, key) in notices.isEmpty && !changes.keys.isEmpty ? usualEvents(of: changes) : notices {
            add(event, key)
        }
        for (key, row) in changes.keys where row == nil { add(.del, key) }
        return events
    }

    private func usualEvents(of changes: RowChanges) -> [(event: KeyEvent, key: Bytes)] {
        let (key, row) = changes.keys[0]
        func end(_ index: Int, _ left: KeyEvent, _ right: KeyEvent) -> KeyEvent {
            arguments[index].matches("LEFT") ? left : right
        }
        // The index of the LEFT, RIGHT, MIN or MAX argument of LMPOP and ZMPOP. It comes after the key count and the
        // keys.
        var endIndex: Int { Int(arguments[0].integer ?? 0) + 1 }
        switch command {
        case .lmove: return [(end(3, .lpush, .rpush), arguments[1]), (end(2, .lpop, .rpop), arguments[0])]
        case .rpoplpush: return [(.lpush, arguments[1]), (.rpop, arguments[0])]
        case .smove: return changes.keys.map { ($0.key == arguments[0] ? .srem : .sadd, $0.key) }
        case .lmpop: return [(end(endIndex, .lpop, .rpop), key)]
        case .zmpop: return [(arguments[endIndex].matches("MIN") ? .zpopmin : .zpopmax, key)]
        case .zadd:
            let isIncrement = arguments.dropFirst().prefix { $0.score == nil }.contains { $0.matches("INCR") }
            return [(isIncrement ? .zincr : .zadd, key)]
        default:
            let isOnlyRemoval = row == nil && (command.storesInFirstKey || command == .sort || command == .load)
            return isOnlyRemoval ? [] : command.usualEvent.map { [($0, key)] } ?? []
        }
    }
}
