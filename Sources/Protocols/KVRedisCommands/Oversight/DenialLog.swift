import Synchronization

/// The latest failed logins and refused commands of a node, for ACL LOG.
final class DenialLog: Sendable {
    enum Reason: String {
        case auth, command, key, channel
    }

    /// Whether the command came directly from a client, from a transaction or from a script.
    enum Context: String {
        case toplevel, multi, lua
    }

    /// Combines denials that have the same reason, object, context and user, and are less than a minute apart.
    struct Entry {
        let id: UInt64
        /// If a grant denied a key, the object is the command, because the key is not known here.
        let denial: Denial
        let context: Context
        let user: String
        var client: String
        var count = 1
        /// The time of the first denial, in milliseconds since 1970.
        let createdAt: UInt64
        var updatedAt: UInt64
    }

    /// When the log is full, the oldest entry is dropped.
    static let entriesMax = 128
    private static let groupingMilliseconds: UInt64 = 60_000

    private let state = Mutex((entries: [Entry](), nextID: UInt64(0)))

    func add(_ denial: Denial, _ context: Context, user: String, client: String, at now: UInt64) {
        state.withLock { state in
            let alike = state.entries.lastIndex {
                $0.denial == denial && $0.context == context && $0.user == user
                    && now < $0.updatedAt + Self.groupingMilliseconds
            }
            if let alike {
                var entry = state.entries.remove(at: alike)
                (entry.count, entry.updatedAt, entry.client) = (entry.count + 1, now, client)
                return state.entries.append(entry)
            }
            if state.entries.count == Self.entriesMax { state.entries.removeFirst() }
            let id = state.nextID
            state.nextID += 1
            state.entries.append(
                Entry(
                    id: id,
                    denial: denial,
                    context: context,
                    user: user,
                    client: client,
                    createdAt: now,
                    updatedAt: now
                )
            )
        }
    }

    /// The newest entries, newest first.
    func latest(_ limit: Int) -> [Entry] { state.withLock { Array($0.entries.reversed().prefix(limit)) } }

    func removeAll() { state.withLock { $0.entries = [] } }
}
