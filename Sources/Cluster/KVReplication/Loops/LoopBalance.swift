import KVBase

/// Assigns each group to an event loop.
///
/// A group normally stays on one loop, so that its memtables stay in that processor's cache. A group is reassigned only
/// if that clearly relieves the busiest loop.
struct LoopBalance {
    private struct Seat {
        var loop: Int
        /// The time recently spent on the group's jobs, in nanoseconds.
        ///
        /// The value is halved at the end of each period.
        var load: UInt64 = 0
    }

    private let loopCount: Int
    private var seats: [GroupID: Seat] = [:]

    init(loopCount: Int) { self.loopCount = loopCount }

    func currentLoop(of group: GroupID) -> Int? { seats[group]?.loop }

    /// Returns a group's loop.
    ///
    /// A new group gets the least loaded loop; on a tie, it gets the loop with the fewest groups.
    mutating func loop(of group: GroupID) -> Int {
        if let seat = seats[group] { return seat.loop }
        let loop = idlest(totals)
        seats[group] = Seat(loop: loop)
        return loop
    }

    mutating func note(_ group: GroupID, workedFor nanoseconds: UInt64) { seats[group]?.load += nanoseconds }

    /// Ends a period: forgets the groups that are gone, and moves at most one group to another loop.
    mutating func endPeriod(keeping groups: Set<GroupID>) {
        seats = seats.filter { groups.contains($0.key) }
        relieveBusiestLoop()
        for group in seats.keys { seats[group]?.load /= 2 }
    }

    private mutating func relieveBusiestLoop() {
        let totals = totals
        guard let busiest = totals.indices.max(by: { totals[$0].load < totals[$1].load }) else { return }
        let target = idlest(totals)
        let (high, low) = (totals[busiest].load, totals[target].load)
        let moves = seats.filter { $0.value.loop == busiest }.map { group, seat in
            (peak: max(high - seat.load, low + seat.load), group: group)
        }
        guard let best = moves.min(by: <), best.peak < high - high / 10 else { return }
        seats[best.group]?.loop = target
    }

    private var totals: [(load: UInt64, groups: Int)] {
        var totals = Array(repeating: (load: UInt64(0), groups: 0), count: loopCount)
        for seat in seats.values {
            totals[seat.loop] = (totals[seat.loop].load + seat.load, totals[seat.loop].groups + 1)
        }
        return totals
    }

    private func idlest(_ totals: [(load: UInt64, groups: Int)]) -> Int {
        totals.indices.min { totals[$0] < totals[$1] } ?? 0
    }
}
