import Testing

@testable import KVEtcd

@Suite final class TimerTests {
    private let second: UInt64 = 1_000_000_000
    private var timers = LeaseTimers()

    private func renew(_ id: Int64, seconds: Int64, at time: UInt64) {
        timers.note(.renewed(id, EtcdLease(seconds: seconds, renewal: Int64(time))), at: time * second)
    }

    private func due(at time: UInt64, servingSince: UInt64 = 0, countMax: Int = 9) -> [Int64] {
        timers.expiries(at: time * second, servingSince: servingSince * second, countMax: countMax).compactMap {
            if case .expire(let id, _) = $0 { id } else { nil }
        }
    }

    @Test func `a lease is due from its last renewal's deadline until it has ended`() {
        for time: UInt64 in [100, 103] { renew(1, seconds: 5, at: time) }
        #expect([107, 108, 109].map { due(at: $0) } == [[], [1], [1]])
        #expect(timers.expiries(at: 109 * second, servingSince: 0, countMax: 1) == [.expire(lease: 1, renewal: 103)])
        timers.note(.ended(1), at: 109 * second)
        #expect(due(at: 110) == [])
    }

    @Test func `a new leader waits ten seconds or the lease's time, and restarts no long lease`() {
        for seconds: Int64 in [3, 60, 120, 9_000_000_000] { renew(seconds, seconds: seconds, at: 0) }
        let expected: [[Int64]] = [[], [3], [3], [3, 60], [3, 60, 120]]
        #expect([102, 103, 109, 110, 120].map { due(at: $0, servingSince: 100) } == expected)
    }

    @Test func `the most overdue leases end first`() {
        for id: Int64 in 1...5 { renew(id, seconds: 10 - id, at: 0) }
        #expect(due(at: 20, countMax: 2) == [5, 4])
    }

    @Test func `the time left is rounded down, and unknown for another renewal`() {
        renew(1, seconds: 5, at: 0)
        let times: [UInt64] = [1, 1_500_000_000, 9_000_000_000]
        #expect(times.map { timers.secondsLeft(of: 1, renewal: 0, at: $0) } == [4, 3, 0])
        #expect(timers.secondsLeft(of: 1, renewal: 1, at: 0) == nil)
    }

    @Test func `retention keeps a whole period, and at most a tenth more`() {
        var ages = RevisionAges()
        for time: Int64 in 0..<400 {
            let age = ages.note(time, at: UInt64(time), period: 100).map { time - $0 }
            #expect(age.map { $0 >= 100 && $0 < 110 } ?? (time < 100))
        }
    }
}
