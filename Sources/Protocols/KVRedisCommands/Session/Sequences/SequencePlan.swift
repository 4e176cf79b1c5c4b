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

    /// The positions of each sequence's commands; the sequences are sent together.
    private(set) var parts: [[Int]] = []
    let isCoordinated: Bool

    /// Returns nil if no sequence would save a wait; `job` returns nil for a command that cannot join one.
    init?(count: Int, _ job: (Int) -> Job?) {
        let jobs = Self.prefix(count: count, job)
        guard Self.savesWaits(jobs) else { return nil }
        isCoordinated = jobs[0].place == .coordinator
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
    private static func prefix(count: Int, _ job: (Int) -> Job?) -> [Job] {
        guard let first = job(0), first.place != .scattered else { return [] }
        var (jobs, runStart) = ([first], 0)
        var (hasOnePlace, isDivisible) = (true, first.mayOvertake)
        var (hasRead, hasMessage) = (first.kind == .read, first.publishesHere)
        while jobs.count < count, let next = job(jobs.count), !(hasMessage && next.mayPublishAtLeader) {
            // A write of one group never goes to the coordinator. Listings ignore locks, and could see it out of order.
            let followsFirst = next.kind == .message || (next.kind == .read && first.place == .coordinator)
            hasOnePlace = hasOnePlace && (followsFirst || next.place == first.place)
            // A read may stop its part and turn out to be long. If it is then cut off, the later replies are lost.
            isDivisible = isDivisible && next.mayOvertake && !(hasRead && next.mayReturnRemoved)
            (hasRead, hasMessage) = (hasRead || next.kind == .read, hasMessage || next.publishesHere)
            guard hasOnePlace || isDivisible else { break }
            // Only on its ordinary path does a push serve the blocked clients before the next command runs.
            if let slot = next.poppedSlot, let push = jobs.firstIndex(where: { $0.pushedSlot == slot }) {
                return Array(jobs[..<push])
            }
            if next.kind != jobs[runStart].kind || next.kind == .alone { runStart = jobs.count }
            jobs.append(next)
            guard Limit.sequencedRun.admits(jobs.count - runStart) else { return Array(jobs[..<runStart]) }
        }
        return jobs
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
