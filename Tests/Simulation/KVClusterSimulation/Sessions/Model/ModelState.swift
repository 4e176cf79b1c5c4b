/// Something that happens at one instant: a whole request, or a part of one that is not atomic.
struct ModelEvent {
    enum Action {
        case step(ModelStep)
        /// An EXEC; `mayAbort` is true if the outcome of one of its WATCH commands is not known.
        ///
        /// `mayForget` is true if a shard may have restarted or moved since, and so lost its memory of removed keys.
        case transaction([ModelStep], id: Int, mayAbort: Bool, mayForget: Bool)
        case watch(key: Int, transaction: Int)
        /// One of `count` parts of a request, whose replies add up to the request's reply.
        case share(ModelCommand, request: Int, count: Int)
        /// One of the pops, for a blocked client that never got the element.
        case lostPop([ModelCommand], request: Int)
        case putBack(request: Int)
        /// The time of a PEXPIRE runs out, which removes the key unless it has another expiry by now.
        case expiry(ModelCommand)
        /// A refusal, which is right only if the commands would use more data than this.
        case refusal([ModelCommand], dataBytesMin: Int)

        /// Whether the action leaves the records of watches, sums and pops alone.
        var usesOnlyStore: Bool {
            switch self {
            case .step, .refusal: true
            default: false
            }
        }
    }

    var action: Action
    /// The reply in canonical form; nil if the event may or may not have happened.
    var reply: RedisReply?
    /// Identifies a write in a session that was sent several times.
    var retried: Int?
    var keys: NumberSet
    var writtenKeys: NumberSet
}

/// The store, together with what the server remembers about watches and sessions.
struct ModelState {
    private struct Watch: Hashable {
        let transaction: Int
        let key: Int
        let wasAbsent: Bool
        /// Whether a write has used the key, after which EXEC may fail.
        var isTouched = false
        /// Whether a write has changed the key, after which EXEC must fail.
        var isChanged = false
    }

    private struct Sum: Hashable {
        var parts = 0
        var total = 0
    }

    private struct Pop: Hashable {
        let key: Int
        let reply: RedisReply
    }

    private struct Records: Hashable {
        var watches: Set<Watch> = []
        /// The hash of the first reply to each write that is retried.
        var firstReplies: [Int: Int] = [:]
        var sums: [Int: Sum] = [:]
        var lostPops: [Int: Pop] = [:]
    }

    private(set) var store: ModelStore
    private var records = Records()
    /// The hash of the store, which is updated for each changed key.
    private var storeHash = 0

    init(keyCount: Int) { store = ModelStore(keyCount: keyCount) }

    var fingerprint: Int { storeHash ^ records.hashValue }

    /// All states that the event can lead to; empty if the event cannot have its reply now.
    func successors(after event: ModelEvent) -> [ModelState] {
        var (found, choices): ([ModelState], Choices) = ([], Choices())
        repeat {
            var next = self
            if next.apply(event, &choices), !next.store.isOverLimit { found.append(next) }
        } while choices.advance()
        return found
    }

    private mutating func apply(_ event: ModelEvent, _ choices: inout Choices) -> Bool {
        var mayCommit = true
        if case .transaction(_, let id, let mayAbort, let mayForget) = event.action {
            let own = records.watches.filter { $0.transaction == id }
            records.watches.subtract(own)
            mayCommit = !own.contains(where: \.isChanged)
            if mayCommit, mayAbort || own.contains(where: { $0.isTouched || $0.wasAbsent && mayForget }) {
                mayCommit = event.reply.map { $0 != .null } ?? (choices.choose(among: 2) == 0)
            }
        }
        if let first = event.retried.flatMap({ records.firstReplies[$0] }) {
            return event.reply.map { $0.hashValue == first } ?? true
        }
        let before = store.entries
        store.changedKeys = []
        guard let reply = mayCommit ? run(event, &choices) : .null, reply == event.reply ?? reply else { return false }
        if let retried = event.retried { records.firstReplies[retried] = reply.hashValue }
        guard mayCommit, !event.writtenKeys.isEmpty else { return true }
        for key in before.indices where event.writtenKeys.has(key) { noteWrite(of: key, over: before[key]) }
        return true
    }

    /// Returns the event's reply, or nil if the event is not possible.
    private mutating func run(_ event: ModelEvent, _ choices: inout Choices) -> RedisReply? {
        switch event.action {
        case .step(let step): return store.run(step, seen: event.reply, &choices)
        case .transaction(let steps, _, _, _):
            return .array(steps.indices.map { store.run(steps[$0], seen: event.reply?.element($0), &choices) })
        case .watch(let key, let transaction):
            records.watches.insert(Watch(transaction: transaction, key: key, wasAbsent: !store.exists(key)))
            return .ok
        case .share(let command, let request, let count):
            guard case .integer(let share) = store.run(command, seen: nil, &choices) else { return nil }
            var sum = records.sums.removeValue(forKey: request) ?? Sum()
            (sum.parts, sum.total) = (sum.parts + 1, sum.total + share)
            guard sum.parts < count else { return .integer(sum.total) }
            records.sums[request] = sum
            return event.reply
        case .lostPop(let pops, let request):
            let pop = pops[choices.choose(among: pops.count)]
            let reply = store.run(pop, seen: nil, &choices)
            guard reply.text != nil || reply.elements?.isEmpty == false else { return nil }
            records.lostPops[request] = Pop(key: pop.keys[0], reply: reply)
            return reply
        case .expiry(let command):
            let key = command.keys[0]
            if store.entries[key].expiry == command.arguments[0] { store.entries[key] = ModelStore.Entry() }
            return .ok
        case .refusal(let commands, let bytesMin): return store.bytesUsed(by: commands) > bytesMin ? .ok : nil
        case .putBack(let request):
            guard let pop = records.lostPops.removeValue(forKey: request) else { return nil }
            let words = (pop.reply.elements ?? [pop.reply]).compactMap(\.text)
            let push =
                words.count == 1
                ? ModelCommand(.lpush, [pop.key], words) : ModelCommand(.zadd, [pop.key], ["NX", words[1], words[0]])
            return store.run(push, seen: nil, &choices)
        }
    }

    private mutating func noteWrite(of key: Int, over old: ModelStore.Entry) {
        let isChanged = old != store.entries[key]
        if isChanged { storeHash ^= Self.hash(key, old) ^ Self.hash(key, store.entries[key]) }
        for var watch in records.watches where watch.key == key {
            records.watches.remove(watch)
            (watch.isTouched, watch.isChanged) = (true, watch.isChanged || isChanged || store.changedKeys.has(key))
            records.watches.insert(watch)
        }
    }

    private static func hash(_ key: Int, _ entry: ModelStore.Entry) -> Int {
        var hasher = Hasher()
        hasher.combine(key)
        hasher.combine(entry)
        return hasher.finalize()
    }
}
