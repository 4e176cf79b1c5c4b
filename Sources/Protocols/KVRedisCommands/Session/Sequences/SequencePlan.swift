import KVBase
import KVRequests

/// Decides which of a connection's waiting commands travel together next, and where they go.
struct SequencePlan: Equatable {
    /// How a command travels on its ordinary path.
    enum Kind {
        case read, write, alone
        /// The command sends no request, and is published between the replies of its neighbours.
        case message
    }

    enum Place: Equatable {
        case group(GroupID)
        case coordinator
        /// The command's requests go to several groups, or it has none.
        case scattered
    }

    struct Job {
        var kind: Kind
        var place: Place
        /// Whether the command may overtake, and be overtaken by, the commands of other groups.
        var mayOvertake = false
        /// Whether the reply may be the only copy of a value.
        var mayReturnRemoved = false
        /// Whether the connection's node publishes a message with the reply.
        var publishesHere = false
        /// Whether a script may publish a message at the leader, before any reply.
        var mayPublishAtLeader = false
        /// The slot of the list or sorted set that the command adds to, or pops from.
        var pushedSlot: Slot?
        var poppedSlot: Slot?
    }

    enum Target {
        case groups
        case coordinator
        /// The coordinator gets commands that do not need it, and may decline them.
        case coordinatorIfFree
    }

    /// How many commands decide whether the coordinator is worth its cost.
    private static let lookAheadCount = 64
    private static let coordinatorCommits = 3

    /// The positions of each sequence's commands; the sequences are sent together.
    private(set) var parts: [[Int]] = []
    let target: Target

    /// Returns nil if no sequence would save a wait; `job` returns nil for a command that cannot join one.
    ///
    /// If the next commands would wait more than `waitsMax` times, the coordinator gets all of them.
    init?(count: Int, waitsMax: Int? = nil, _ job: (Int) -> Job?) {
        let jobs = Self.prefix(count: count, job)
        if let waitsMax, jobs.count < min(count, Self.lookAheadCount) {
            // Do not lock more slots than a round should.
            let countMax = min(count, Limit.coordinatorRoundSlots.builtIn)
            let all = Self.prefix(count: countMax, inAnyPlace: true, job)
            if Self.waits(of: Array(all.prefix(Self.lookAheadCount))) > waitsMax {
                (parts, target) = ([Array(all.indices)], .coordinatorIfFree)
                return
            }
        }
        guard Self.savesWaits(jobs) else { return nil }
        target = jobs[0].place == .coordinator ? .coordinator : .groups
        guard jobs.allSatisfy(\.mayOvertake) else {
            parts = [Array(jobs.indices)]
            return
        }
        for (position, job) in jobs.enumerated() {
            if let part = parts.firstIndex(where: { jobs[$0[0]].place == job.place }) {
                parts[part].append(position)
            } else {
                parts.append([position])
            }
        }
    }

    /// The first commands that can travel together.
    private static func prefix(count: Int, inAnyPlace: Bool = false, _ job: (Int) -> Job?) -> [Job] {
        guard let first = job(0), inAnyPlace ? first.kind != .message : first.place != .scattered else { return [] }
        var (jobs, runStart) = ([first], 0)
        var (hasOnePlace, isDivisible) = (true, first.mayOvertake)
        var (hasRead, hasMessage) = (first.kind == .read, first.publishesHere)
        while jobs.count < count, let next = job(jobs.count), !(hasMessage && next.mayPublishAtLeader) {
            let followsFirst = next.kind == .message || (next.kind == .read && first.place == .coordinator)
            hasOnePlace = hasOnePlace && (followsFirst || next.place == first.place)
            // A read may stop its part and turn out to be long. If it is then cut off, the later replies are lost.
            isDivisible = isDivisible && next.mayOvertake && !(hasRead && next.mayReturnRemoved)
            (hasRead, hasMessage) = (hasRead || next.kind == .read, hasMessage || next.publishesHere)
            guard inAnyPlace || hasOnePlace || isDivisible else { break }
            // Unlike a group's leader, the coordinator does not serve blocked clients between its jobs.
            if inAnyPlace, let slot = next.poppedSlot, let push = jobs.firstIndex(where: { $0.pushedSlot == slot }) {
                return Array(jobs[..<push])
            }
            if next.kind != jobs[runStart].kind || next.kind == .alone { runStart = jobs.count }
            jobs.append(next)
            guard Limit.sequencedRun.admits(jobs.count - runStart) else { return Array(jobs[..<runStart]) }
        }
        return jobs
    }

    /// How often the commands wait for other nodes if only those that need the coordinator go there.
    private static func waits(of jobs: [Job]) -> Int {
        var (rest, waits) = (jobs[...], 0)
        while let first = rest.first {
            let sequence = prefix(count: rest.count) { rest[rest.startIndex + $0] }
            let batchCount = first.kind == .alone ? 1 : rest.prefix { $0.kind == first.kind }.count
            rest = rest.dropFirst(savesWaits(sequence) ? sequence.count : batchCount)
            if first.kind != .message { waits += first.place == .coordinator ? coordinatorCommits : 1 }
        }
        return waits
    }

    private static func savesWaits(_ jobs: [Job]) -> Bool {
        var (waits, previous) = (0, Kind.message)
        for job in jobs {
            if job.kind == .alone || (job.kind != previous && job.kind != .message) { waits += 1 }
            previous = job.kind
        }
        // Leading reads need no sync, and may be served without the leader.
        return waits >= (jobs.first?.kind == .read ? 3 : 2)
    }
}
