import KVBase
import Testing

@testable import KVReplication

struct LoopBalanceTests {
    /// Simulates periods in which group `n + 1` has the load `loads[n]`.
    ///
    /// Returns each group's assigned loop in each period.
    private func seatings(loops: Int, loads: [UInt64], periods: Int = 12) -> [[Int]] {
        var balance = LoopBalance(loopCount: loops)
        let groups = loads.indices.map { GroupID(UInt32($0 + 1)) }
        return (0..<periods).map { _ in
            let seats = groups.map { balance.loop(of: $0) }
            for (group, load) in zip(groups, loads) { balance.note(group, workedFor: load) }
            balance.endPeriod(keeping: Set(groups))
            return seats
        }
    }

    @Test func `groups with equal loads are spread evenly and never move`() {
        #expect(Set(seatings(loops: 3, loads: [100, 101, 99, 100, 102, 100])) == [[0, 1, 2, 0, 1, 2]])
    }

    @Test func `two busy groups that share a loop are separated`() throws {
        let seatings = seatings(loops: 2, loads: [1_000, 1, 1_000, 1])
        let last = try #require(seatings.last)
        #expect(seatings[0][0] == seatings[0][2] && last[0] != last[2])
        #expect(Set(seatings.dropFirst()).count == 1)
    }

    @Test func `a single busy group stays where it is`() {
        #expect(Set(seatings(loops: 4, loads: [1_000, 0])) == [[0, 1]])
    }

    @Test func `a group that is gone frees its loop`() {
        var balance = LoopBalance(loopCount: 2)
        #expect([1, 2].map { balance.loop(of: GroupID($0)) } == [0, 1])
        balance.endPeriod(keeping: [GroupID(1)])
        #expect(balance.currentLoop(of: GroupID(2)) == nil && balance.loop(of: GroupID(3)) == 1)
    }
}
