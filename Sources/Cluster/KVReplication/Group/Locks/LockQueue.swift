import KVBase
import KVRequests
import KVShard

/// The requests that wait at a leader until a round of the coordinator unlocks their slots.
///
/// A slot counts as locked from when its `lock` command is queued for the log until the `finish` command is applied. A
/// client's write is therefore never logged while its slot is locked.
///
/// A new round queues behind the waiting requests. Each request thus waits only for the rounds that were already
/// running when the request arrived.
struct LockQueue {
    /// A slot, or a whole shard if `slot` is nil.
    struct Place: Hashable {
        let shard: ShardID
        let slot: Slot?
    }

    /// The kinds of entries that the leader proposes by itself, and that must also wait for locked slots.
    enum Upkeep: Equatable {
        case removals
        case collection([UInt8])
        case order(ShardOrder, ShardID, Epoch)
    }

    struct Waiter {
        enum Kind: Equatable {
            case read
            /// A write, a request for the leader executor, or several writes that must share an entry.
            case write
            /// A `lock` command from a round that holds no lock in this group yet.
            case firstLock(RoundID)
            case upkeep(Upkeep)
        }

        let kind: Kind
        var places: [Place]
        var requests: [HeldRequest]
        /// When the wait began, in monotonic nanoseconds.
        let since: UInt64
    }

    /// The locks as of the last applied entry.
    struct Applied {
        let isLocked: (Place) -> Bool
        let isHeld: (_ by: RoundID) -> Bool
    }

    static var countMax: Int { Limit.lockWaiters.value }
    static var bytesMax: Int { Limit.lockWaiterBytes.value }
    private static let longQueueMin = 256

    private var waiters: [Waiter] = []
    private(set) var count = 0
    private var bytes = 0
    /// The places of the waiting writes that name no connection; any later write there could be from the same client.
    private var writtenPlaces: Set<Place> = []
    /// The shards of `writtenPlaces`.
    private var writtenShards: Set<ShardID> = []
    /// The connections of the waiting writes, whose later writes must wait too.
    private var writingConnections: Set<UInt32> = []
    /// The pipelines of the waiting reads, whose later reads wait too.
    private var readingPipelines: Set<UInt32> = []
    // These two summarize `waiters`, so that it need not be searched.
    private var upkeeps: [Upkeep] = []
    private var hasFirstLocks = false
    /// The locks that are queued or logged but not yet applied, by ticket; `unappliedPlaces` counts them by place.
    private var unapplied: [UInt64: (round: RoundID, places: [Place])] = [:]
    private var unappliedPlaces: [Place: Int] = [:]
    private var lastTicket: UInt64 = 0
    private let plantedBugs: PlantedBugs

    init(plantedBugs: PlantedBugs = []) { self.plantedBugs = plantedBugs }

    var isIdle: Bool { waiters.isEmpty && unapplied.isEmpty }
    var isFull: Bool { count >= Self.countMax || bytes >= Self.bytesMax }
    var isHalfFull: Bool { count >= Self.countMax / 2 || bytes >= Self.bytesMax / 2 }
    var hasPipelines: Bool { !readingPipelines.isEmpty }

    // MARK: Locks

    /// Notes a `lock` that is queued for the log, and returns the ticket for `lockAnswered`.
    mutating func lockQueued(_ slots: [Slot], in shard: ShardID, by round: RoundID) -> UInt64 {
        let places = slots.map { Place(shard: shard, slot: $0) } + [Place(shard: shard, slot: nil)]
        for place in places { unappliedPlaces[place, default: 0] += 1 }
        lastTicket += 1
        unapplied[lastTicket] = (round, places)
        return lastTicket
    }

    mutating func lockAnswered(_ ticket: UInt64) {
        for place in unapplied.removeValue(forKey: ticket)?.places ?? [] {
            if let count = unappliedPlaces.removeValue(forKey: place), count > 1 { unappliedPlaces[place] = count - 1 }
        }
    }

    // MARK: Waiting

    func mustWait(_ kind: Waiter.Kind, at places: some Sequence<Place>, _ applied: Applied) -> Bool {
        switch kind {
        case .read: return places.contains(where: applied.isLocked)
        case .upkeep: return places.contains { unappliedPlaces[$0] != nil || applied.isLocked($0) }
        case .write:
            return places.contains { unappliedPlaces[$0] != nil || applied.isLocked($0) || followsWrite(at: $0) }
        case .firstLock(let round):
            guard !waiters.isEmpty else { return false }
            // A round that already has a lock here must not queue. The waiting requests may be waiting for that same
            // round, which would be a deadlock.
            let hasBegun = applied.isHeld(round) || unapplied.values.contains { $0.round == round }
            return !hasBegun || plantedBugs.contains(.waitsForOwnRound)
        }
    }

    /// Whether an earlier write of the same connection is waiting.
    func followsWrite(of origin: Origin) -> Bool {
        !writingConnections.isEmpty && origin.connection.map(writingConnections.contains) == true
    }

    /// Whether an earlier read of this pipeline is waiting.
    func holdsRead(of pipeline: UInt32) -> Bool { readingPipelines.contains(pipeline) }

    private func followsWrite(at place: Place) -> Bool {
        guard place.slot != nil else { return writtenShards.contains(place.shard) }
        return writtenPlaces.contains(place) || writtenPlaces.contains(Place(shard: place.shard, slot: nil))
    }

    /// Adds a waiter, unless it is an `Upkeep` entry that is already in the queue.
    mutating func add(_ waiter: Waiter) {
        if case .upkeep(let upkeep) = waiter.kind {
            guard !upkeeps.contains(upkeep) else { return }
            upkeeps.append(upkeep)
        }
        if case .firstLock = waiter.kind { hasFirstLocks = true }
        waiters.append(waiter)
        count += waiter.requests.count
        bytes += waiter.requests.reduce(0) { $0 + $1.item.queuedBytes }
        if waiter.kind == .read, let pipeline = waiter.requests.first?.origin.pipeline {
            readingPipelines.insert(pipeline)
        }
        guard waiter.kind == .write else { return }
        if let connection = waiter.requests.first?.origin.connection {
            writingConnections.insert(connection)
        } else {
            for place in waiter.places { noteWrite(at: place) }
        }
    }

    private mutating func noteWrite(at place: Place) {
        if writtenPlaces.insert(place).inserted { writtenShards.insert(place.shard) }
    }

    /// Adds a write to the last waiter; returns false if that waiter is not a write of the same caller.
    mutating func joinLast(_ write: HeldRequest) -> Bool {
        guard waiters.last?.kind == .write, waiters.last?.requests.last?.origin.sink === write.origin.sink else {
            return false
        }
        waiters[waiters.count - 1].requests.append(write)
        (count, bytes) = (count + 1, bytes + write.item.queuedBytes)
        guard let place = Place(write.item.operation, write.item.slot, in: write.shard) else { return true }
        waiters[waiters.count - 1].places.append(place)
        if write.origin.connection == nil { noteWrite(at: place) }
        return true
    }

    /// Empties the queue and returns the waiters.
    ///
    /// The caller must add back, in order, the waiters that are still blocked.
    mutating func takeWaiters() -> [Waiter] {
        (count, bytes, writtenPlaces, writingConnections) = (0, 0, [], [])
        (writtenShards, readingPipelines, upkeeps, hasFirstLocks) = ([], [], [], false)
        return exchange(&waiters, with: [])
    }

    /// Removes and returns the waiting `lock` commands.
    mutating func takeFirstLocks() -> [HeldRequest] {
        guard exchange(&hasFirstLocks, with: false) else { return [] }
        var taken: [HeldRequest] = []
        waiters.removeAll { waiter in
            guard case .firstLock = waiter.kind else { return false }
            taken += waiter.requests
            return true
        }
        (count, bytes) = (count - taken.count, taken.reduce(bytes) { $0 - $1.item.queuedBytes })
        return taken
    }

    /// After a split, reassigns the waiting requests and the unapplied locks to the shards that now own their slots.
    mutating func relocate(by locate: ShardLocator) {
        func moved(_ place: Place) -> Place { place.slot.map { Place(shard: locate($0).shard, slot: $0) } ?? place }
        unapplied = unapplied.mapValues { ($0.round, $0.places.map(moved)) }
        unappliedPlaces = Dictionary(unappliedPlaces.map { (moved($0.key), $0.value) }, uniquingKeysWith: +)
        for var waiter in takeWaiters() {
            waiter.requests = waiter.requests.map { $0.relocated(by: locate) }
            let cleared = waiter.requests.filter { $0.item.operation.lockScope == .shard }
            waiter.places = waiter.places.map(moved) + cleared.map { Place(shard: $0.shard, slot: nil) }
            add(waiter)
        }
    }

    /// Whether it is time to fail the requests that have waited for `waitNanosecondsMax`.
    ///
    /// That takes a pass over the whole queue, and under steady load some request is late in every tick. In a long
    /// queue, requests may therefore be late by a sixteenth, so that each request is in at most 17 such passes.
    func hasLateWaiters(at now: UInt64, waitNanosecondsMax: UInt64) -> Bool {
        guard let since = waiters.first?.since else { return false }
        return now - since >= waitNanosecondsMax + (waiters.count < Self.longQueueMin ? 0 : waitNanosecondsMax / 16)
    }

    mutating func forgetUnapplied() { (unapplied, unappliedPlaces) = ([:], [:]) }
}

extension LockQueue.Place {
    /// Creates the place that must be unlocked before a write can proceed; nil if the write ignores locks.
    init?(_ operation: Operation, _ slot: Slot, in shard: ShardID) {
        guard operation.lockScope != .nothing else { return nil }
        self.init(shard: shard, slot: operation.lockScope == .slot ? slot : nil)
    }

    /// The places that must be unlocked before an entry with this payload can be proposed.
    static func all(inEntry payload: [UInt8]) -> [Self] {
        var places: [Self] = []
        payload.forEachCommand { command, bytes in
            // Decoding cannot fail, because this node's `EntryBuilder` produced the payload.
            guard let request = try? Request(bytes, from: .logged) else { return }
            if let place = Self(request.operation, request.slot, in: command.shard) { places.append(place) }
        }
        return places
    }
}
