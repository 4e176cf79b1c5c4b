package import KVBase

/// Decides which messages the watch streams of one keyspace get at one node.
///
/// One *feed* reads every new event, for the watches that are up to date. A watch has no queue: if its client does not
/// read, it becomes a *laggard*, and catches up from the stored events later.
package struct WatchHub {
    package struct Message: Sendable {
        package let stream: Int
        package let revision: Int64
        package let bytes: [UInt8]
    }

    /// A read of stored events for some laggards.
    package struct CatchUp: Sendable {
        package let first: Int64
        package let keys: EtcdKeyRange
        fileprivate let watches: Set<Int>
    }

    private struct Watch {
        let stream: Int
        let options: EtcdWatch
        /// The first revision whose events this watch may still need.
        ///
        /// Unless the watch is a laggard, it has also received all its events up to the feed's revision.
        var next: Int64
        var isQuiet = true
    }

    private struct Stream {
        /// Maps the watch ids that the client uses to the hub's own watch numbers.
        var watches: [Int64: Int] = [:]
        var nextID: Int64 = 0
    }

    package static let watchesMax = 200_000
    private static let keyBytesMax = 64 << 20
    /// The limit on the bytes of the messages generated from one page, which thousands of watches may match.
    private static let burstBytesMax = 16 << 20
    private static let progressRequestsMax = 1_024

    /// The last revision that the feed has passed.
    package private(set) var revision: Int64 = 0
    private var streams: [Int: Stream] = [:]
    private var watches: [Int: Watch] = [:]
    private var index = RangeIndex()
    /// The laggards of each stream that has any.
    private var laggards: [Int: Set<Int>] = [:]
    /// For each stream, the revisions that the feed must reach before the stream's progress requests are answered.
    private var awaitedProgress: [Int: [Int64]] = [:]
    private var messages: [Message] = []
    private var unread: UnreadMessages
    private var burstBytes = 0
    private var keyBytes = 0
    private var lastNumber = 0
    private var lastHelpedStream = 0
    private let fragmentBytes: Int
    private let plantedBugs: PlantedBugs

    package init(_ limits: EtcdLimits, plantedBugs: PlantedBugs = []) {
        (fragmentBytes, self.plantedBugs) = (limits.fragmentBytes, plantedBugs)
        unread = UnreadMessages(streamBytesMax: limits.unreadBytesMax)
    }

    package var watchCount: Int { watches.count }
    package var laggardCount: Int { laggards.values.reduce(0) { $0 + $1.count } }

    /// The first revision whose events a watch has yet to get; nil without watches.
    package var oldestNeeded: Int64? {
        watches.isEmpty ? nil : laggards.values.joined().reduce(revision + 1) { min($0, watches[$1]?.next ?? $0) }
    }

    /// Takes the messages to send, in order.
    package mutating func takeMessages() -> [Message] {
        for stream in awaitedProgress.keys.ordered() { answerProgress(stream) }
        burstBytes = 0
        return exchange(&messages, with: [])
    }

    // MARK: Clients

    package mutating func open(_ stream: Int) { streams[stream] = Stream() }

    package mutating func close(_ stream: Int) {
        for (_, number) in streams.removeValue(forKey: stream)?.watches ?? [:] { remove(number) }
        awaitedProgress[stream] = nil
        unread.read(bytes: .max, of: stream)
    }

    package mutating func clientRead(bytes: Int, of stream: Int) { unread.read(bytes: bytes, of: stream) }

    /// Returns the streams that must be closed because their clients do not read; call it once a second.
    package mutating func findStalledStreams() -> [Int] { unread.tick() }

    /// Handles a request; `state` must come from a linearizable read that began after the request arrived.
    package mutating func handle(_ request: EtcdWatchRequest, on stream: Int, _ state: EtcdState) {
        guard streams[stream] != nil else { return }
        if watches.isEmpty { revision = max(revision, state.revision) }
        switch request {
        case .create(let watch):
            guard let reason = refusal(of: watch, on: stream, state) else { return create(watch, on: stream, state) }
            send(WatchResponse.refused(reason), to: stream, at: state.revision)
        case .refused(let reason): send(WatchResponse.refused(reason), to: stream, at: state.revision)
        case .cancel(let id):
            guard let number = streams[stream]?.watches[id] else { return }
            remove(number)
            send(WatchResponse.cancelled(id), to: stream, at: state.revision)
        case .progress:
            // Beyond the limit, requests share an answer.
            if awaitedProgress[stream]?.count == Self.progressRequestsMax { awaitedProgress[stream]?.removeLast() }
            awaitedProgress[stream, default: []].append(state.revision)
        }
    }

    private func refusal(of watch: EtcdWatch, on stream: Int, _ state: EtcdState) -> String? {
        if state.isImporting { return EtcdRefusal.importRunning.message }
        if watch.startRevision < 0 { return EtcdRefusal.compacted.message }
        if watch.keys.isEmpty { return "mvcc: watcher range is empty" }
        if watch.id != 0, streams[stream]?.watches[watch.id] != nil {
            return "mvcc: duplicate watch ID provided on the WatchStream"
        }
        if watch.keys.byteCount > 2 * EtcdLimits.keyBytesMax + 1 { return EtcdRefusal.keyTooLong.message }
        let hasRoom = watches.count < Self.watchesMax && keyBytes < Self.keyBytesMax
        return hasRoom ? nil : "kv: this node has too many watches; cancel some, or use another node"
    }

    private mutating func create(_ request: EtcdWatch, on stream: Int, _ state: EtcdState) {
        var options = request
        if options.id == 0 {
            options.id = streams[stream]?.nextID ?? 0
            while streams[stream]?.watches[options.id] != nil { options.id += 1 }
            streams[stream]?.nextID = options.id + 1
        }
        var next = options.startRevision == 0 ? state.revision + 1 : options.startRevision
        if plantedBugs.contains(.futureWatchStartsEarly) { next = min(next, state.revision + 1) }
        lastNumber += 1
        watches[lastNumber] = Watch(stream: stream, options: options, next: next)
        streams[stream]?.watches[options.id] = lastNumber
        index.insert(lastNumber, options.keys)
        keyBytes += options.keys.byteCount
        if next <= revision { laggards[stream, default: []].insert(lastNumber) }
        send(WatchResponse.created(options.id), to: stream, at: state.revision)
        if next < state.compacted { cancel(lastNumber, compacted: state.compacted) }
    }

    private mutating func cancel(_ number: Int, compacted: Int64, reason: String = "") {
        watches[number]?.next = compacted
        guard !plantedBugs.contains(.watchSkipsCompacted), let watch = watches[number] else { return }
        remove(number)
        send(WatchResponse.cancelled(watch.options.id, compacted: compacted, reason: reason), to: watch.stream, at: 0)
    }

    private mutating func remove(_ number: Int) {
        guard let watch = watches.removeValue(forKey: number) else { return }
        streams[watch.stream]?.watches[watch.options.id] = nil
        index.remove(number, watch.options.keys)
        keyBytes -= watch.options.keys.byteCount
        endLag(of: number, on: watch.stream)
    }

    // MARK: Events

    /// Delivers the feed's next page, which must cover all keys and start at or before `revision + 1`.
    package mutating func feed(_ page: EtcdEventPage, compacted: Int64) {
        if revision + 1 < page.oldest {
            let lost = watches.filter { $0.value.next < page.oldest }.keys
            for number in lost.ordered() { cancel(number, compacted: compacted) }
            revision = page.oldest - 1
        }
        guard page.through > revision else { return }
        let first = exchange(&revision, with: page.through) + 1
        if page.wipedKeys != nil {
            for (number, watch) in watches.ordered(by: { $0.key < $1.key })
            where laggards[watch.stream]?.contains(number) != true && watch.next <= revision {
                _ = deliver([], of: page, to: number)
            }
        }
        for (number, positions) in index.matches(in: page.events) {
            guard let watch = watches[number], laggards[watch.stream]?.contains(number) != true, watch.next <= revision
            else { continue }
            watches[number]?.next = max(watch.next, first)
            if !deliver(positions, of: page, to: number) { laggards[watch.stream, default: []].insert(number) }
        }
    }

    /// Plans a catch-up read for the next stream that has laggards and room for more events.
    ///
    /// Laggards of other streams share the read, unless they are further behind than its start.
    package mutating func nextCatchUp() -> CatchUp? {
        let ready = laggards.filter { unread.hasRoom($0.key) }
        guard let stream = ready.keys.filter({ $0 > lastHelpedStream }).min() ?? ready.keys.min(),
            let hindmost = ready[stream]?.compactMap({ watches[$0] }).min(by: { $0.next < $1.next })
        else { return nil }
        lastHelpedStream = stream
        let helped = ready.values.joined().filter { watches[$0]?.next ?? 0 >= hindmost.next }
        let keys = helped.compactMap { watches[$0]?.options.keys }.reduce(hindmost.options.keys) { $0.hull($1) }
        return CatchUp(first: hindmost.next, keys: keys, watches: Set(helped))
    }

    package mutating func finish(_ catchUp: CatchUp, _ page: EtcdEventPage, compacted: Int64) {
        let positions = Dictionary(uniqueKeysWithValues: index.matches(in: page.events))
        for number in catchUp.watches.ordered() {
            guard let watch = watches[number] else { continue }
            if watch.next < page.oldest {
                cancel(number, compacted: compacted)
            } else if watch.next <= page.through, deliver(positions[number] ?? [], of: page, to: number) {
                if page.through >= revision { endLag(of: number, on: watch.stream) }
            }
        }
    }

    /// Sends a watch its events from a page; returns false if there is no room for them yet.
    ///
    /// No watch is sent events beyond the feed's revision. A progress report, which carries that revision, therefore
    /// never moves a client backwards.
    private mutating func deliver(_ positions: [Int], of page: EtcdEventPage, to number: Int) -> Bool {
        guard let watch = watches[number] else { return true }
        guard positions.isEmpty || (unread.hasRoom(watch.stream) && burstBytes < Self.burstBytesMax) else {
            return false
        }
        let (options, last) = (watch.options, min(page.through, revision))
        if let wiped = page.wipedKeys, watch.next <= last, last == page.through, !options.omitsDeletions,
            wiped.overlaps(options.keys)
        {
            let reason = "kv: revision \(last) has deleted too many keys to send their events; list the keys again"
            cancel(number, compacted: last + 1, reason: reason)
            return true
        }
        var events = positions.map { page.events[$0] }.filter {
            $0.revision >= watch.next && $0.revision <= last
                && !($0.isDeletion ? options.omitsDeletions : options.omitsPuts)
        }
        let oversized = options.wantsPrevious ? events.first(where: \.lacksPrevious)?.revision : nil
        if let oversized { events.removeAll { $0.revision >= oversized } }
        watches[number]?.next = max(watch.next, last + 1)
        if !events.isEmpty {
            watches[number]?.isQuiet = false
            for message in WatchResponse.events(events, for: options, fragmentBytes: fragmentBytes) {
                send(message, to: watch.stream, at: oversized.map { $0 - 1 } ?? last)
            }
        }
        if let oversized {
            let reason = "kv: the previous values of revision \(oversized) are too large to send; list the keys again"
            cancel(number, compacted: oversized + 1, reason: reason)
        }
        return true
    }

    private mutating func endLag(of number: Int, on stream: Int) {
        laggards[stream]?.remove(number)
        if laggards[stream]?.isEmpty == true { laggards[stream] = nil }
    }

    private mutating func send(_ bytes: [UInt8], to stream: Int, at revision: Int64) {
        unread.sent(bytes: bytes.count, to: stream)
        burstBytes += bytes.count
        messages.append(Message(stream: stream, revision: revision, bytes: bytes))
    }

    // MARK: Progress

    /// Reports progress to the watches that want it, and have had no event since the last call.
    package mutating func reportProgress() {
        for number in watches.filter({ $0.value.options.wantsProgress }).keys.ordered() {
            guard let watch = watches[number] else { continue }
            watches[number]?.isQuiet = true
            guard watch.isQuiet, isAtFeed(number), unread.hasRoom(watch.stream) else { continue }
            send(WatchResponse.progress(watch.options.id), to: watch.stream, at: revision)
        }
    }

    private mutating func answerProgress(_ stream: Int) {
        guard let awaited = awaitedProgress[stream], let numbers = streams[stream]?.watches.values else { return }
        let isFree = numbers.isEmpty || plantedBugs.contains(.progressOvertakesEvents)
        let due = awaited.prefix { isFree || $0 <= revision }
        guard !due.isEmpty, isFree || (laggards[stream] == nil && numbers.allSatisfy(isAtFeed)) else { return }
        for wanted in due { send(WatchResponse.progress(WatchResponse.noID), to: stream, at: max(wanted, revision)) }
        awaitedProgress[stream] = due.count == awaited.count ? nil : Array(awaited[due.count...])
    }

    /// Whether a watch is neither a laggard nor waiting for a later revision.
    private func isAtFeed(_ number: Int) -> Bool {
        watches[number].map { $0.next <= revision + 1 && laggards[$0.stream]?.contains(number) != true } ?? true
    }
}
