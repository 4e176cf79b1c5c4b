import KVBase
import Testing

@testable import KVReplication

struct ReplicaHealthTests {
    private let own = ReplicaID(1)
    private let voters = [ReplicaID(1), ReplicaID(2), ReplicaID(3)]

    private func sample(_ index: LogIndex, _ digest: UInt64) -> ReplicaHealth.Sample {
        ReplicaHealth.Sample(index: index, digest: digest)
    }

    /// Records another replica's report, and returns whether the leader's state now differs from the majority's state.
    private func isWrong(
        _ reports: inout FollowerHealth,
        _ health: ReplicaHealth,
        _ sample: ReplicaHealth.Sample,
        _ replica: ReplicaID,
        _ voters: [ReplicaID]
    ) -> Bool {
        reports.reported(sample, by: replica, to: (own, health.own), voters: voters)
    }

    @Test func `what two of three say is what heartbeats tell, and the third is named until it says the same again`() {
        var (health, reports) = (ReplicaHealth(), FollowerHealth())
        health.note(sample(64, 7))
        let wrong1 = isWrong(&reports, health, sample(64, 8), ReplicaID(2), voters)
        #expect(!wrong1)
        #expect(reports.agreed == nil)
        let wrong2 = isWrong(&reports, health, sample(64, 7), ReplicaID(3), voters)
        #expect(!wrong2)
        #expect(reports.agreed == sample(64, 7))
        #expect(reports.differing == [ReplicaID(2): 64])
        health.note(sample(128, 9))
        _ = isWrong(&reports, health, sample(128, 9), ReplicaID(2), voters)
        #expect(reports.differing == [:])
        #expect(reports.agreed == sample(128, 9))
    }

    @Test func `a leader that differs from the majority is the one that is wrong`() {
        var (health, reports) = (ReplicaHealth(), FollowerHealth())
        health.note(sample(64, 7))
        let wrong3 = isWrong(&reports, health, sample(64, 8), ReplicaID(2), voters)
        #expect(!wrong3)
        let wrong4 = isWrong(&reports, health, sample(64, 8), ReplicaID(3), voters)
        #expect(wrong4)
        #expect(reports.agreed == sample(64, 8))
    }

    @Test func `of two voters that differ nobody is judged, and the other is named`() {
        var (health, reports) = (ReplicaHealth(), FollowerHealth())
        health.note(sample(64, 7))
        let two = Array(voters.prefix(2))
        let wrong5 = isWrong(&reports, health, sample(64, 8), ReplicaID(2), two)
        #expect(!wrong5)
        #expect(reports.agreed == nil)
        #expect(reports.differing == [ReplicaID(2): 64])
    }

    @Test func `learners have no say`() {
        var (health, reports) = (ReplicaHealth(), FollowerHealth())
        health.note(sample(64, 7))
        let wrong6 = isWrong(&reports, health, sample(64, 8), ReplicaID(4), voters)
        #expect(!wrong6)
        let wrong7 = isWrong(&reports, health, sample(64, 8), ReplicaID(5), voters)
        #expect(!wrong7)
        #expect(reports.agreed == nil)
    }

    @Test func `a follower is wrong only at an index that it noted itself`() {
        var health = ReplicaHealth()
        health.note(sample(64, 7))
        health.note(sample(128, 8))
        #expect(health.contradicts(sample(64, 1)))
        #expect(!health.contradicts(sample(64, 7)))
        #expect(!health.contradicts(sample(192, 1)))
        // Going back from index 128 to 64 means that the replica's state was replaced, so `note` drops the old samples.
        health.note(sample(64, 9))
        #expect(!health.contradicts(sample(128, 1)))
        health.reset()
        #expect(!health.contradicts(sample(64, 1)))
    }
}
