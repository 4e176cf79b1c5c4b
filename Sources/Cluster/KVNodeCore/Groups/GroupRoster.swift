package import KVBase
package import KVReplication

/// Lists the replicas that ticks and turns must visit, so that idle replicas cost nothing.
///
/// Both lists are sorted by group, which keeps simulations deterministic. Use it only on the home scheduler.
package final class GroupRoster {
    /// The replicas that get ticks.
    package private(set) var awake: [GroupReplica] = []
    /// The replicas that turns visit.
    package private(set) var listed: [GroupReplica] = []
    /// No replica's sleep ends before this time.
    private var earliestSleepEnd = UInt64.max
    private var hasTicked = false

    /// Adds a replica that is new, or that has asked to be visited again.
    package func add(_ group: GroupReplica) {
        group.isListed = true
        Self.insert(group, into: &listed)
        if !group.isAsleep { Self.insert(group, into: &awake) }
    }

    func remove(_ id: GroupID) {
        awake.removeAll { $0.id == id }
        listed.removeAll { $0.id == id }
    }

    private static func insert(_ group: GroupReplica, into list: inout [GroupReplica]) {
        var (low, high) = (0, list.count)
        while low < high {
            let middle = (low + high) / 2
            if list[middle].id < group.id { low = middle + 1 } else { high = middle }
        }
        if low == list.count || list[low] !== group { list.insert(group, at: low) }
    }

    /// Puts idle replicas to sleep, and adds the replicas that stay awake to `listed` for the turn after this tick.
    package func beginTick(at now: UInt64) {
        awake.removeAll { group in
            guard group.fallAsleep(at: now) else { return false }
            earliestSleepEnd = min(earliestSleepEnd, group.sleepEnd)
            return true
        }
        for group in awake where !group.isListed {
            group.isListed = true
            Self.insert(group, into: &listed)
        }
        hasTicked = true
    }

    /// Ends the sleep of each replica whose `sleepEnd` has passed.
    package func endSleeps(among all: [GroupReplica], at now: UInt64) {
        guard now >= earliestSleepEnd else { return }
        earliestSleepEnd = .max
        for group in all where group.isAsleep {
            if now >= group.sleepEnd {
                group.endSleep()
            } else {
                earliestSleepEnd = min(earliestSleepEnd, group.sleepEnd)
            }
        }
    }

    /// Drops the replicas without work from `listed`.
    ///
    /// This happens only once per tick, so that a busy replica need not be added again for each request.
    package func endTurn() {
        guard hasTicked else { return }
        hasTicked = false
        for group in listed { group.isListed = group.hasTurnWork }
        listed.removeAll { !$0.isListed }
    }

    /// The groups that have work or need ticks, but would not be visited; empty unless there is a bug.
    package func overlooked(among all: [GroupReplica]) -> [GroupID] {
        let (ticked, visited) = (Set(awake.map(\.id)), Set(listed.map(\.id)))
        return all.filter { $0.isAsleep == ticked.contains($0.id) || (!visited.contains($0.id) && $0.hasTurnWork) }
            .map(\.id)
    }
}
