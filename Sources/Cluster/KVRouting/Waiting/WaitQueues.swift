import DequeModule
import KVBase
import KVRequests

/// Queues the blocked clients of the groups that this node leads, by key, and decides which client is served next.
///
/// ```
///         looked                 probed
/// looking ──────▶ waiting ─────────────────▶ taking ──▶ gone
///    │               ▲                        │  ▲
///    │               └──── found nothing ─────┘  │
///    ├───────────── a key has enough for it ─────┤
///    └──▶ yielding ── earlier waiters left some ─┘
/// ```
///
/// The leader executor serves most waiters itself, right after the write that fills their key. It *reserves* such a
/// waiter, which then leaves its queues, and is either `taken` or released.
///
/// A waiter joins its queues before its keys are read, and every later change to a key triggers another read. So no
/// push can be missed.
///
/// A waiter is served from the first of its keys that has an element. If an earlier key may have changed together with
/// the key that was found, the waiter goes back to `looking`.
///
/// An element that is reserved for an earlier waiter may never be taken. A waiter therefore neither skips such a key
/// nor times out, until the key is empty.
struct WaitQueues {
    enum Effect: Equatable {
        /// Asks the caller to count the elements of a new waiter's keys with linearizable reads, and to pass the counts
        /// to `looked(_:_:)`.
        case look(Ticket, [BlockingRequest.Source])
        /// Asks the caller to count the elements of a queue's key in the local replica, and to pass the count to the
        /// `probed` method.
        case probe(QueueID)
        /// Asks the caller to run the waiter's command, and to pass the result to `taken(_:_:)`.
        ///
        /// If a `ClaimStamp` is given, the shard also stores the reply.
        case take(Ticket, [UInt8], ClaimStamp?)
        case answer(Ticket, Result<WaitAnswer, ServiceError>)
        /// Asks the caller to start a timer that limits how long the waiter keeps its queue position.
        ///
        /// After `placeNanoseconds`, the caller must call `end(_:with:isTimeUp:)`.
        case keepPlace(Ticket)
    }

    /// Identifies one `WaitOrder`, so that late results can be ignored after a newer order replaces it.
    struct Ticket: Hashable, Sendable {
        let id: WaiterID
        let number: UInt64
    }

    /// Identifies a queue by its key and its *probe*, the read request that counts the key's available elements.
    struct QueueID: Hashable, Sendable {
        let key: [UInt8]
        let probe: [UInt8]
    }

    private enum State: Equatable {
        case looking, waiting
        /// The waiter's first key with elements has only enough for earlier waiters.
        case yielding(source: Int)
        case taking(source: Int)
        /// The leader executor is serving the waiter, which is in no queue meanwhile.
        case reserved
        /// The waiter was answered, but keeps its queue position until its next `WaitOrder` arrives.
        case expected
    }

    private struct Waiter {
        let ticket: Ticket
        let node: NodeID
        var order: WaitOrder
        var state = State.looking
        /// Whether the waiter was skipped because it was busy, so that its keys must be checked again.
        var wasPassed = false
        /// The first source for which the waiter was skipped since its keys were last read.
        var passedSource = Int.max
        /// The source that had an element before the waiter's keys were read again.
        var foundSource = Int.max
        /// How many of the sources, from the first on, have been found empty.
        var emptyCount = 0
        /// Whether the leader executor can run the waiter's command.
        let isOfOneGroup: Bool
        /// Whether the first look waits until older waiters have had time to arrive from the former leader.
        var isGathered = false
        /// The answer to give if the read or pop in progress finds nothing.
        ///
        /// It is set only if the wait was ended while that operation was running.
        var ending: (answer: WaitAnswer, isTimeUp: Bool)?

        var place: Place { Place(since: order.since, id: ticket.id) }
        /// Whether the order may time out; the client's node otherwise concludes that all its keys were empty.
        var mayTimeOut: Bool {
            emptyCount == order.sources.count || !order.flags.isDisjoint(with: [.signals, .isRenewed])
        }

        var mayBeReserved: Bool {
            switch state {
            case .looking, .waiting, .yielding: isOfOneGroup && !isGathered
            case .taking, .reserved, .expected: false
            }
        }

        /// Whether the waiter is idle, and knows of no element in an earlier source.
        func accepts(source: Int) -> Bool {
            if case .yielding(let filled) = state { source <= filled } else { state == .waiting }
        }
    }

    private struct Place: Comparable {
        let since: UInt64
        let id: WaiterID

        static func < (a: Self, b: Self) -> Bool { (a.since, a.id) < (b.since, b.id) }
    }

    private struct Queue {
        let probe: [UInt8]
        var places: Deque<Place> = []
        var isProbing = false
        /// Whether the key has changed since the running probe began.
        var isStale = false
        /// Whether the key had elements when it was last read.
        var isFilled = false
        /// Whether a waiter may be `yielding` for this key.
        var hasYielding = false

        mutating func insert(_ place: Place) {
            let index = index(of: place)
            if index == places.count || places[index] != place { places.insert(place, at: index) }
        }

        mutating func remove(_ place: Place) {
            let index = index(of: place)
            if index < places.count, places[index] == place { places.remove(at: index) }
        }

        /// The index at which `place` is, or would be inserted.
        private func index(of place: Place) -> Int {
            // Most waiters join at the back and leave at the front.
            guard let last = places.last, !(last < place) else { return places.count }
            guard places[0] < place else { return 0 }
            var (low, high) = (0, places.count)
            while low < high {
                if places[(low + high) / 2] < place { low = (low + high) / 2 + 1 } else { high = (low + high) / 2 }
            }
            return low
        }
    }

    static let placeNanoseconds: UInt64 = 200_000_000
    private static let crowdedCountMin = 32

    /// How many waiters of one queue may take at the same time; each of them has the key read again when it is done.
    var takersMax = 256
    var plantedBugs: PlantedBugs = []
    private var waiters: [WaiterID: Waiter] = [:]
    private var queues: [[UInt8]: [Queue]] = [:]
    private var effects: [Effect] = []
    private var lastNumber: UInt64 = 0
    private var latestSince: UInt64 = 0

    var isEmpty: Bool { waiters.isEmpty }

    func isCrowded(_ id: QueueID) -> Bool { queue(id)?.places.count ?? 0 >= Self.crowdedCountMin }

    mutating func takeEffects() -> [Effect] { exchange(&effects, with: []) }

    // MARK: Orders

    /// Whether a newer order from the same client has already arrived.
    ///
    /// A broken connection can deliver an old order late. It must not replace the newer order, which may be popping an
    /// element.
    func isOutdated(_ order: WaitOrder) -> Bool {
        waiters[order.id].map { $0.order.claim.sequence >= order.claim.sequence } ?? false
    }

    /// Queues a blocked client's `WaitOrder`, replacing any earlier one from the same client for the same group.
    mutating func add(_ order: WaitOrder, from node: NodeID, spansGroups: Bool = false) -> Ticket {
        var order = order
        if let earlier = waiters[order.id] {
            if !order.flags.contains(.isFirst) { order.since = earlier.order.since }
            // It is safe to replace the earlier `WaitOrder`: a client never sends a new one while it still expects an
            // element from the earlier one.
            remove(earlier, earlier.state == .expected ? nil : .success(.nothing))
        }
        if order.flags.contains(.isFirst) { order.since = max(order.since, latestSince + 1) }
        latestSince = max(latestSince, order.since)
        lastNumber += 1
        let (ticket, isOfOneGroup) = (
            Ticket(id: order.id, number: lastNumber), !spansGroups && !order.flags.contains(.signals)
        )
        let waiter = Waiter(ticket: ticket, node: node, order: order, isOfOneGroup: isOfOneGroup)
        waiters[order.id] = waiter
        join(waiter)
        effects.append(.look(waiter.ticket, order.sources))
        return waiter.ticket
    }

    /// Ends a wait; if a pop is in progress, the waiter is answered when the pop finishes.
    mutating func end(_ ticket: Ticket, with answer: WaitAnswer, isTimeUp: Bool = false) {
        guard let waiter = waiter(ticket), !(isTimeUp && waiter.state == .expected) else { return }
        switch waiter.state {
        case .expected: remove(waiter, nil)
        case .yielding where isTimeUp && !waiter.mayTimeOut: waiters[ticket.id]?.ending = (answer, true)
        case .waiting, .yielding:
            let isRenewed = isTimeUp && waiter.order.flags.contains(.isRenewed)
            if isRenewed { expect(waiter, after: answer) } else { remove(waiter, .success(answer)) }
        case .looking where !isTimeUp: remove(waiter, .success(answer))
        case .looking, .taking, .reserved:
            if waiter.ending?.isTimeUp != false { waiters[ticket.id]?.ending = (answer, isTimeUp) }
        }
    }

    /// Returns the waiter's ticket; nil if the waiter is gone or its `WaitOrder` has a sequence number above
    /// `sequence`.
    func ticket(_ id: WaiterID, through sequence: UInt64) -> Ticket? {
        waiters[id].flatMap { $0.order.claim.sequence <= sequence ? $0.ticket : nil }
    }

    /// When a waiter began to wait; nil if it is gone.
    func since(_ ticket: Ticket) -> UInt64? { waiter(ticket)?.order.since }

    /// The tickets of the matching waiters, in a deterministic order.
    func tickets(where isWanted: (WaitOrder, NodeID) -> Bool) -> [Ticket] {
        waiters.values.filter { isWanted($0.order, $0.node) }.map(\.ticket).ordered { $0.id < $1.id }
    }

    /// Keeps the leader executor from serving a waiter before its first look.
    mutating func gather(_ ticket: Ticket) { if waiter(ticket) != nil { waiters[ticket.id]?.isGathered = true } }

    // MARK: Reservations

    /// Whether a waiter needs the next element of a key; if the key has elements, its waiters are being served anyway.
    func isAwaited(_ key: [UInt8]) -> Bool { queues[key]?.contains { !$0.isFilled || $0.isProbing } == true }

    func probes(of key: [UInt8]) -> [[UInt8]] { queues[key]?.map(\.probe) ?? [] }

    /// Reserves the first waiter for which one of `count` elements is left; this causes no effect.
    mutating func reserve(
        in id: QueueID,
        count: Int
    ) -> (ticket: Ticket, order: WaitOrder, source: Int, claim: ClaimStamp?)? {
        guard let waiter = firstToReserve(in: id, count: count),
            let index = waiter.order.sources.firstIndex(where: { $0.queueID == id })
        else { return nil }
        waiters[waiter.ticket.id]?.state = .reserved
        for source in waiter.order.sources { Self.remove(waiter.place, probe: source.probe, from: &queues[source.key]) }
        return (waiter.ticket, waiter.order, index, claim(of: waiter))
    }

    private func firstToReserve(in id: QueueID, count: Int) -> Waiter? {
        var left = count
        for place in queue(id)?.places ?? [] {
            guard left > 0 else { break }
            guard let waiter = waiters[place.id] else { continue }
            if waiter.mayBeReserved { return waiter }
            if holdsElement(waiter, of: id) { left -= 1 }
        }
        return nil
    }

    /// Returns a reserved waiter to its places, because nothing was logged for it.
    mutating func release(_ ticket: Ticket) {
        guard let waiter = waiter(ticket), waiter.state == .reserved else { return }
        if let ending = waiter.ending, !ending.isTimeUp { return remove(waiter, .success(ending.answer)) }
        join(waiter)
        // The result of an earlier look may still arrive, and lack the changes since then.
        waiters[ticket.id]?.wasPassed = true
        lookAgain(waiter, foundSource: .max)
    }

    // MARK: Results

    /// Handles the element counts that were read for a new waiter's keys.
    mutating func looked(_ ticket: Ticket, _ counts: [Result<Int, ServiceError>]) {
        guard let waiter = waiter(ticket), waiter.state == .looking else { return }
        waiters[ticket.id]?.isGathered = false
        // After the timeout, only a key that has never been empty prolongs the wait.
        let isOver = waiter.ending != nil && counts.dropFirst(waiter.emptyCount).allSatisfy { (try? $0.get()) == 0 }
        for (index, result) in counts.enumerated() where !isOver {
            switch result {
            case .failure(let error):
                return remove(waiter, error.isPassing ? .success(.elsewhere) : .success(.reply(.failure(error))))
            case .success(let count) where count > 0:
                waiters[ticket.id]?.emptyCount = max(waiter.emptyCount, index)
                guard hasTurn(waiter, source: index, count: count) else { return giveWay(waiter, at: index) }
                return serveInOrder(waiter, source: index)
            case .success: break
            }
        }
        // A waiter that has looked before may have reserved elements, which those behind it can now have.
        wait(waiter, probes: waiter.wasPassed || waiter.emptyCount > 0)
    }

    mutating func keyChanged(_ key: [UInt8]) {
        for probe in queues[key]?.map(\.probe) ?? [] { probeSoon(QueueID(key: key, probe: probe)) }
    }

    mutating func allKeysChanged() {
        for key in queues.keys.ordered(by: { $0.lexicographicallyPrecedes($1) }) { keyChanged(key) }
    }

    /// Receives the number of elements in a queue's key, and serves that many waiters from the front.
    ///
    /// Set `hasLocks` if a transaction across groups holds keys of the group, and so may be only partly applied.
    mutating func probed(_ id: QueueID, _ result: Result<Int, ServiceError>, hasLocks: Bool = false) {
        guard let queue = queue(id) else { return }
        let isFilled = ((try? result.get()) ?? 0) > 0
        change(id) { ($0.isProbing, $0.isStale, $0.isFilled) = (false, false, isFilled) }
        switch result {
        case .success(var count):
            var takerCount = 0
            for place in queue.places {
                guard count > 0, takerCount < takersMax else { break }
                guard let waiter = waiters[place.id],
                    let source = waiter.order.sources.firstIndex(where: { $0.queueID == id })
                else { continue }
                if holdsElement(waiter, of: id) { count -= 1 }
                if waiter.accepts(source: source) {
                    serveInOrder(waiter, source: source, hasLocks: hasLocks)
                } else {
                    waiters[place.id]?.wasPassed = true
                    waiters[place.id]?.passedSource = min(waiter.passedSource, source)
                }
                if waiters[place.id]?.state == .taking(source: source) { takerCount += 1 }
            }
        case .failure(let error):
            for waiter in queue.places.compactMap({ waiters[$0.id] })
            where error.isPassing || waiter.order.flags.contains(.endsWithProbeError) {
                end(waiter.ticket, with: error.isPassing ? .elsewhere : .reply(.failure(error)))
            }
        }
        // If no count was expected, an earlier queue of the key has left a probe behind, and either count may be old.
        guard !queue.isStale, queue.isProbing else { return probeSoon(id) }
        if queue.hasYielding, !isFilled { resumeYielding(in: id) }
    }

    /// Handles the reply to a waiter's command.
    mutating func taken(_ ticket: Ticket, _ result: Result<OwnedReply, ServiceError>) {
        guard let waiter = waiter(ticket) else { return }
        if case .taking(let source) = waiter.state {
            if case .success(let reply) = result, reply.outcome != .absent, reply.isEmptyHanded {
                return pass(waiter, empty: source)
            }
        } else if waiter.state != .reserved {
            return
        }
        switch result {
        case .failure(let error): remove(waiter, error.isPassing ? .failure(error) : .success(.reply(result)))
        // The client's node has already cancelled this attempt.
        case .success(let reply) where reply.outcome == .absent: remove(waiter, .success(.nothing))
        case .success: remove(waiter, .success(.reply(result)))
        }
    }

    // MARK: Turns

    /// Whether an element will be left for this waiter after all earlier waiters have been served.
    ///
    /// The `count` argument is the number of elements that the key holds.
    private func hasTurn(_ waiter: Waiter, source: Int, count: Int) -> Bool {
        let id = waiter.order.sources[source].queueID
        var left = count
        for place in queue(id)?.places ?? [] {
            guard left > 0, place != waiter.place else { break }
            if let other = waiters[place.id], holdsElement(other, of: id) { left -= 1 }
        }
        return left > 0
    }

    /// Whether one element of a queue's key is reserved for this waiter.
    private func holdsElement(_ waiter: Waiter, of id: QueueID) -> Bool {
        guard waiter.order.sources[0].consumes else { return false }
        guard case .taking(let source) = waiter.state else { return true }
        return waiter.order.sources[source].queueID == id
    }

    /// Serves a waiter from a source, unless its keys must be read again because an earlier one may have an element.
    ///
    /// Each repetition is for an earlier source than the last, so busy keys cannot keep a waiter from being served.
    private mutating func serveInOrder(_ waiter: Waiter, source index: Int, hasLocks: Bool = false) {
        guard index > 0, index < waiter.foundSource, !waiter.order.flags.contains(.signals),
            hasLocks || waiter.passedSource < index || mayHaveElement(waiter, before: index)
        else { return serve(waiter, source: index) }
        lookAgain(waiter, foundSource: index)
    }

    private func mayHaveElement(_ waiter: Waiter, before index: Int) -> Bool {
        waiter.order.sources[..<index].contains { queue($0.queueID).map { $0.isProbing || $0.isFilled } == true }
    }

    /// Makes a waiter wait until the earlier waiters have taken the elements of a source, or have left.
    private mutating func giveWay(_ waiter: Waiter, at source: Int) {
        let id = waiter.order.sources[source].queueID
        change(id) { $0.hasYielding = true }
        // Read the earlier keys again too, because they may have been filled during the look.
        let first = waiter.wasPassed ? 0 : source
        for source in waiter.order.sources[first...source] { probeSoon(source.queueID) }
        rest(waiter, as: .yielding(source: source))
    }

    private mutating func resumeYielding(in id: QueueID) {
        change(id) { $0.hasYielding = false }
        for place in queue(id)?.places ?? [] {
            guard let waiter = waiters[place.id], case .yielding(let source) = waiter.state else { continue }
            if waiter.order.sources[source].queueID == id { pass(waiter, empty: source) }
        }
    }

    /// Continues with a waiter's other keys, after a source has turned out to be empty.
    private mutating func pass(_ waiter: Waiter, empty source: Int) {
        let emptyCount = max(waiter.emptyCount, source + 1)
        guard emptyCount < waiter.order.sources.count, waiter.ending?.isTimeUp != false else {
            return wait(waiter, probes: true)
        }
        waiters[waiter.ticket.id]?.emptyCount = emptyCount
        lookAgain(waiter, foundSource: .max)
    }

    private mutating func lookAgain(_ waiter: Waiter, foundSource index: Int) {
        waiters[waiter.ticket.id]?.state = .looking
        waiters[waiter.ticket.id]?.passedSource = .max
        waiters[waiter.ticket.id]?.foundSource = index
        effects.append(.look(waiter.ticket, waiter.order.sources))
    }

    private mutating func serve(_ waiter: Waiter, source index: Int) {
        guard !waiter.order.flags.contains(.signals) else { return expect(waiter, after: .signal) }
        waiters[waiter.ticket.id]?.state = .taking(source: index)
        let take = waiter.order.sources.jointStreamRead ?? waiter.order.sources[index].take
        effects.append(.take(waiter.ticket, take, claim(of: waiter)))
    }

    private func claim(of waiter: Waiter) -> ClaimStamp? {
        waiter.order.sources[0].consumes && !plantedBugs.contains(.popsWithoutClaim) ? waiter.order.claim : nil
    }

    private mutating func wait(_ waiter: Waiter, probes: Bool) {
        waiters[waiter.ticket.id]?.emptyCount = waiter.order.sources.count
        if probes { for source in waiter.order.sources { probeSoon(source.queueID) } }
        rest(waiter, as: .waiting)
    }

    private mutating func rest(_ waiter: Waiter, as state: State) {
        waiters[waiter.ticket.id]?.state = state
        waiters[waiter.ticket.id]?.wasPassed = false
        waiters[waiter.ticket.id]?.passedSource = .max
        waiters[waiter.ticket.id]?.foundSource = .max
        if let ending = waiter.ending { end(waiter.ticket, with: ending.answer, isTimeUp: ending.isTimeUp) }
    }

    private mutating func expect(_ waiter: Waiter, after answer: WaitAnswer) {
        waiters[waiter.ticket.id]?.state = .expected
        effects += [.answer(waiter.ticket, .success(answer)), .keepPlace(waiter.ticket)]
    }

    /// Removes a waiter, and offers its reserved elements to the waiters behind it.
    private mutating func remove(_ waiter: Waiter, _ answer: Result<WaitAnswer, ServiceError>?) {
        waiters[waiter.ticket.id] = nil
        if let answer { effects.append(.answer(waiter.ticket, answer)) }
        let (place, mayHoldElements) = (waiter.place, waiter.state != .waiting)
        for (index, source) in waiter.order.sources.enumerated() {
            Self.remove(place, probe: source.probe, from: &queues[source.key])
            guard mayHoldElements, let queue = queue(source.queueID) else { continue }
            // The waiter has kept nobody from a key in which no element was found, and it may have hundreds of those.
            if waiter.state == .taking(source: index) || queue.isFilled || queue.isProbing || queue.hasYielding {
                probeSoon(source.queueID)
            }
        }
    }

    // MARK: Queues

    // A waiter may have hundreds of keys, so joining or leaving a queue hashes its key only once.

    private mutating func join(_ waiter: Waiter) {
        let place = waiter.place
        for source in waiter.order.sources {
            Self.insert(place, probe: source.probe, into: &queues[source.key, default: []])
        }
    }

    private static func insert(_ place: Place, probe: [UInt8], into queues: inout [Queue]) {
        guard let index = queues.firstIndex(where: { $0.probe == probe }) else {
            return queues.append(Queue(probe: probe, places: [place]))
        }
        queues[index].insert(place)
    }

    private static func remove(_ place: Place, probe: [UInt8], from queues: inout [Queue]?) {
        guard var rest = queues.take() else { return }
        if let index = rest.firstIndex(where: { $0.probe == probe }) {
            rest[index].remove(place)
            if rest[index].places.isEmpty { rest.remove(at: index) }
        }
        if !rest.isEmpty { queues = rest }
    }

    private mutating func probeSoon(_ id: QueueID) {
        guard let isProbing = queue(id)?.isProbing else { return }
        change(id) { ($0.isProbing, $0.isStale) = (true, isProbing) }
        if !isProbing { effects.append(.probe(id)) }
    }

    private func waiter(_ ticket: Ticket) -> Waiter? { waiters[ticket.id].flatMap { $0.ticket == ticket ? $0 : nil } }

    private func queue(_ id: QueueID) -> Queue? { queues[id.key]?.first { $0.probe == id.probe } }

    private mutating func change(_ id: QueueID, _ body: (inout Queue) -> Void) {
        guard let index = queues[id.key]?.firstIndex(where: { $0.probe == id.probe }) else { return }
        body(&queues[id.key, default: []][index])
    }
}

extension BlockingRequest.Source {
    fileprivate var queueID: WaitQueues.QueueID { WaitQueues.QueueID(key: key, probe: probe) }
}

extension ServiceError {
    /// Whether the error is transient, so that a blocked client retries instead of failing.
    var isPassing: Bool { code == .unknownOutcome || (isRetryable && code != .diskFull) }
}
