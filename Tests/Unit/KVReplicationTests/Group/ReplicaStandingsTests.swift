import KVBase
import Testing

@testable import KVRaft
@testable import KVReplication

/// Tests how the leader, replica 1, decides whether replicas 2 and 3 could take over.
struct ReplicaStandingsTests {
    private static let second: UInt64 = 1_000_000_000
    private typealias Shortfall = ReplicaStandings.Shortfall

    private func progress(_ replica: UInt64, match: LogIndex, _ state: ReplicationState = .replicate) -> ReplicaProgress
    {
        var progress = Progress(
            replica: ReplicaID(replica),
            next: match + 1,
            isLearner: false,
            isRecentlyActive: true,
            settings: RaftSettings()
        )
        progress.match = match
        progress.state = state
        return ReplicaProgress(progress)
    }

    @Test func `sleep excuses a standby replica only while it answers`() {
        var standings = ReplicaStandings(silenceNanoseconds: Self.second)
        let (voter, answering, frozen) = (ReplicaID(2), ReplicaID(3), ReplicaID(4))
        for replica in [voter, answering, frozen] { standings.heard(from: replica, at: 1) }
        for now in [2 * Self.second, 4 * Self.second] {
            standings.heard(from: answering, at: now - 2 * Self.second + 80_000_000)
            standings.excuseSilence(of: 2 * Self.second, at: now, unasked: [answering, frozen])
        }
        #expect([voter, answering, frozen].filter { standings.isSilent($0, at: 4 * Self.second) } == [frozen])
    }

    @Test(arguments: [false, true], [false, true])
    func `a new leader does not wait for a standby replica that was silent before`(isStandby: Bool, wasSilent: Bool) {
        let silent = Shortfall(replica: ReplicaID(3), entries: 0, isSilent: true)
        var standings = ReplicaStandings(silenceNanoseconds: Self.second)
        standings.take(notes: wasSilent ? [1, 3, 3, 0, 2] : [1, 0])
        // A candidate resets its standings too.
        standings.reset()
        standings.beginReign(at: Self.second, lastIndex: 5)
        standings.heard(from: ReplicaID(2), at: Self.second)
        let all = [progress(2, match: 5), progress(3, match: 5)]
        standings.judge(all, own: ReplicaID(1), commit: 5, now: Self.second) { _ in isStandby }
        #expect(standings.shortfalls == (isStandby && wasSilent ? [silent] : nil))
    }

    /// Simulates a leader that commits 100 entries a second.
    ///
    /// Both followers respond. Replica 2 keeps up, and `match` gives replica 3's index at each second.
    private func reign(_ seconds: ClosedRange<UInt64>, match: (UInt64) -> LogIndex) -> [[Shortfall]?] {
        var standings = ReplicaStandings(silenceNanoseconds: Self.second)
        standings.beginReign(at: seconds.lowerBound * Self.second, lastIndex: seconds.lowerBound * 100)
        return seconds.map { second in
            for replica: UInt64 in [2, 3] { standings.heard(from: ReplicaID(replica), at: second * Self.second) }
            standings.judge(
                [
                    progress(1, match: second * 100), progress(2, match: second * 100),
                    progress(3, match: match(second)),
                ],
                own: ReplicaID(1),
                commit: second * 100,
                now: second * Self.second
            )
            return standings.shortfalls
        }
    }

    @Test func `one that is a second behind under load is close, whatever that is in entries`() {
        #expect(reign(10...20) { ($0 - 1) * 100 }.dropFirst(2).allSatisfy { $0 == [] })
    }

    @Test func `one that falls behind by more than three seconds is named until it is within one`() {
        // Replica 3 stops at second 20, and resumes at second 26 at twice the leader's speed.
        let seen = reign(10...40) { second in
            switch second {
            case ...20: second * 100
            case ...26: 2_000
            default: min(second * 100, 2_000 + (second - 26) * 200)
            }
        }
        let named = zip(10..., seen).filter { $0.1?.isEmpty == false }.map(\.0)
        #expect(named == Array(24...30))
        #expect(seen[26 - 10] == [Shortfall(replica: ReplicaID(3), entries: 600)])
    }

    @Test func `one that needs a snapshot is named immediately, however little it lacks`() {
        var standings = ReplicaStandings(silenceNanoseconds: Self.second)
        standings.beginReign(at: 0, lastIndex: 50)
        standings.heard(from: ReplicaID(3), at: 0)
        standings.judge([progress(3, match: 49, .snapshot)], own: ReplicaID(1), commit: 50, now: 1)
        #expect(standings.shortfalls == [Shortfall(replica: ReplicaID(3), entries: 1, needsSnapshot: true)])
    }

    @Test func `a new leader says nothing before all answered, or had a second for it`() {
        var standings = ReplicaStandings(silenceNanoseconds: Self.second)
        standings.beginReign(at: 0, lastIndex: 50)
        func judge(_ match: LogIndex, at now: UInt64) -> [Shortfall]? {
            standings.judge([progress(3, match: match)], own: ReplicaID(1), commit: 50, now: now)
            return standings.shortfalls
        }
        #expect(judge(0, at: 1) == nil)
        #expect(standings.note == [])
        #expect(judge(0, at: Self.second) == [Shortfall(replica: ReplicaID(3), entries: 50, isSilent: true)])
        standings.heard(from: ReplicaID(3), at: Self.second)
        #expect(judge(50, at: Self.second) == [])
        #expect(judge(50, at: 2 * Self.second + 1)?.first?.isSilent == true)
    }

    @Test func `followers read what the leader says, and nothing in what else a heartbeat may carry`() {
        var (leader, follower) = (ReplicaStandings(silenceNanoseconds: 1), ReplicaStandings(silenceNanoseconds: 1))
        leader.beginReign(at: 0, lastIndex: 700)
        leader.judge(
            [progress(2, match: 300, .snapshot), progress(3, match: 0)],
            own: ReplicaID(1),
            commit: 700,
            now: Self.second
        )
        follower.take(notes: leader.note)
        #expect(follower.shortfalls == leader.shortfalls)
        #expect(follower.shortfalls?.count == 2)
        follower.take(notes: [9, 2, 1, 1] + leader.note)
        #expect(follower.shortfalls == leader.shortfalls)
        for end in 1..<leader.note.count {
            follower.take(notes: Array(leader.note[..<end]))
            #expect(follower.shortfalls == nil)
        }
        follower.take(notes: [])
        #expect(follower.shortfalls == nil)
    }
}
