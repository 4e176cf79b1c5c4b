import KVBase
package import KVRequests

/// Works out the `Writers` of a round, which logs the writes of several clients together.
package struct WriterLedger {
    /// If the names of a round's keys are longer together, only a sole writer is named.
    static let keyBytesMax = 256 << 10

    /// The writers so far; nil stands for all clients that do not name themselves.
    private var writers: Set<Writer?> = []
    /// The writer of each key, or nil if the key has several; the table is nil once it is incomplete.
    private var byKey: [[UInt8]: Writer?]?
    private var keyBytes = 0
    private var waitingNodes: Set<NodeID> = []

    /// Creates a ledger for the requests of these clients; nil if none of them tracks keys.
    package init?(for clients: some Sequence<Writers?>) {
        guard clients.contains(where: { $0 != nil }) else { return nil }
        if clients.contains(where: { $0?.sole != nil }) { byKey = [:] }
    }

    /// Notes a request that has changed something, in the form in which it is logged.
    package mutating func add(_ request: UnsafeRawBufferPointer, of client: Writers?) {
        writers.insert(client?.sole)
        if let client { waitingNodes.formUnion(client.waitingNodes) }
        guard byKey != nil else { return }
        do { try add(Request(request, from: .logged), of: client?.sole) } catch { byKey = nil }
    }

    package var result: Writers? {
        let sole = writers.count == 1 ? writers.first ?? nil : nil
        let named = sole == nil ? byKey?.compactMapValues { $0 } ?? [:] : [:]
        guard sole != nil || !named.isEmpty || !waitingNodes.isEmpty else { return nil }
        return Writers(sole: sole, byKey: named, waitingNodes: waitingNodes.ordered())
    }

    private mutating func add(_ request: Request, of writer: Writer?) throws(DecodingError) {
        switch request.body {
        case .rename(let destination, _): for key in [request.key, destination] { add(key: key, of: writer) }
        case .collection(let collection): collection.forEachKey(first: request.key) { add(key: $0, of: writer) }
        case .rows(let fields): try LoggedRows.forEachKey(in: fields) { add(key: $0, of: writer) }
        case .transaction(let bytes):
            for inner in try Request.requests(ofTransaction: bytes) { try add(inner, of: writer) }
        case .inSession(_, let bytes), .once(_, _, let bytes), .claim(_, let bytes):
            try add(Request(bytes, from: .logged), of: writer)
        default: add(key: request.key, of: writer)
        }
    }

    private mutating func add(key bytes: UnsafeRawBufferPointer, of writer: Writer?) {
        let key = Array(bytes)
        if let earlier = byKey?[key] {
            if earlier != writer { byKey?.updateValue(nil, forKey: key) }
            return
        }
        keyBytes += key.count + 1
        if keyBytes > Self.keyBytesMax { byKey = nil } else { byKey?.updateValue(writer, forKey: key) }
    }
}
