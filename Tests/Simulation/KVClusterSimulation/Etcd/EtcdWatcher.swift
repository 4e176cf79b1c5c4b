import KVEtcd
import KVFakeService
import KVNode
import KVRequests

/// A client with several watches on one stream, which resumes them on a new stream as etcd's Go client does.
// SENDABLE: the simulator runs in one thread.
final class EtcdWatcher: @unchecked Sendable {
    // SENDABLE: the simulator runs in one thread.
    private final class Connection: EtcdWatchSink, @unchecked Sendable {
        weak var watcher: EtcdWatcher?
        let host: SimulatedCluster.Host
        let life: Int
        var created: Set<Int64> = []
        var fragments: [ProtobufFields] = []
        var unreadBytes = 0
        /// For each open request for progress, the revision at which it was sent.
        var progressRequests: [Int64] = []
        /// For each watch, the revision at which its creation was sent.
        var creations: [Int64: Int64] = [:]

        init(_ watcher: EtcdWatcher, _ host: SimulatedCluster.Host) {
            (self.watcher, self.host, life) = (watcher, host, host.life)
        }

        func deliver(_ replies: [EtcdReply]) { for reply in replies { watcher?.receive(reply, on: self) } }
        func leaderIsMissing() { watcher?.disconnect() }
        func streamFailed(_ error: ServiceError) { watcher?.disconnect() }
    }

    /// The watches by id; each start revision moves up with the messages.
    private(set) var watches: [Int64: EtcdWatch] = [:]
    private let ledger: EtcdLedger
    private var connection: Connection?
    private var stream: (any EtcdWatchStream)?
    private var lastID: Int64 = 0

    init(_ ledger: EtcdLedger) { self.ledger = ledger }

    var isConnected: Bool { connection.map { $0.host.node != nil && $0.host.life == $0.life } ?? false }
    var isUpToDate: Bool { watches.values.allSatisfy { $0.startRevision > ledger.model.revision } }

    func connect(to host: SimulatedCluster.Host) {
        disconnect()
        let connection = Connection(self, host)
        (self.connection, stream) = (connection, host.node?.etcdKeyspace(ledger.keyspace).openWatchStream(connection))
        ledger.counts[.resumed, default: 0] += watches.count
        for (_, watch) in exchange(&watches, with: [:]).sorted(by: { $0.key < $1.key }) { add(watch) }
    }

    func disconnect() {
        connection.take()?.watcher = nil
        stream.take()?.close()
    }

    func add(_ options: EtcdWatch) {
        var watch = options
        lastID += 1
        watch.id = lastID
        watches[watch.id] = watch
        connection?.creations[watch.id] = ledger.model.revision
        stream?.send(.create(watch))
    }

    func cancel(_ id: Int64) {
        watches[id] = nil
        stream?.send(.cancel(id: id))
    }

    func requestProgress() {
        connection?.progressRequests.append(ledger.model.revision)
        stream?.send(.progress)
    }

    /// Tells the node that all messages are read.
    func read() {
        guard let connection, connection.unreadBytes > 0 else { return }
        stream?.clientRead(bytes: exchange(&connection.unreadBytes, with: 0))
    }

    private func receive(_ reply: EtcdReply, on connection: Connection) {
        connection.unreadBytes += reply.message.count
        let (message, revision) = (ProtobufFields(reply.message), reply.revision)
        let (id, isCreation, compacted) = (message.number(2), message.number(3) != 0, message.number(5))
        func require(_ invariant: EtcdInvariant, _ holds: Bool, _ fault: String) {
            if !holds {
                ledger.later { _ in try invariant.require(false, "\(fault): \(message) at revision \(revision)") }
            }
        }
        if id == -1 {
            let asked =
                isCreation || connection.progressRequests.isEmpty ? .max : connection.progressRequests.removeFirst()
            require(.progress, revision >= asked, "this answers no request")
            for id in connection.created.sorted() { advance(id, through: revision, with: []) }
        }
        guard var watch = watches[id] else { return }
        require(.exactEvents, connection.created.insert(id).inserted == isCreation, "the creation must come first")
        if isCreation {
            require(.exactEvents, revision >= connection.creations[id] ?? 0, "the watch starts in the past")
            if watch.startRevision == 0 { watches[id]?.startRevision = revision + 1 }
        } else if message.number(4) != 0 {
            ledger.counts[.compacted, default: 0] += 1
            ledger.later { [next = watch.startRevision] in
                let isRight = next < compacted && compacted <= $0.model.compacted
                try EtcdInvariant.exactEvents.require(isRight, "a watch from \(next) was cancelled with \(message)")
            }
            (watches[id], watch.startRevision) = (nil, max(compacted, watch.startRevision + 1))
            add(watch)
        } else if message.number(7) != 0 {
            require(.exactEvents, watch.acceptsFragments, "the watch accepts no fragments")
            ledger.counts[.fragment, default: 0] += 1
            connection.fragments += message.messages(11)
        } else {
            advance(id, through: revision, with: exchange(&connection.fragments, with: []) + message.messages(11))
        }
    }

    /// Checks that a watch got exactly its events through revision `last`; `events` is empty for a progress report.
    private func advance(_ id: Int64, through last: Int64, with events: [ProtobufFields]) {
        guard let watch = watches[id] else { return }
        watches[id]?.startRevision = last + 1
        ledger.counts[events.isEmpty ? .progress : .event, default: 0] += max(1, events.count)
        ledger.later { ledger in
            let revisions = ledger.history.prefix(max(0, Int(last) - 1)).dropFirst(max(0, Int(watch.startRevision) - 2))
            let expected = revisions.flatMap { $0.events(for: watch) }
            let isPossible = watch.startRevision <= last + 1 && last <= ledger.model.revision
            try (events.isEmpty ? EtcdInvariant.progress : .exactEvents).require(
                isPossible && expected.elementsEqual(events) { $0.matches($1) },
                "\(watch) through revision \(last)\ngot \(events)\nexpected \(expected)"
            )
        }
    }
}
