import KVBase
import KVRaft
import Testing

@testable import KVReplication

struct LogDurabilityTests {
    @Test func `a message leaves only when its own write is durable`() {
        let answer = [Message(.appendAccepted(through: 5), from: ReplicaID(1), to: ReplicaID(2), term: 1)]
        var durability = LogDurability()
        durability.writeStarted(at: 0)
        durability.writeStarted(at: 0)
        #expect(durability.hold(answer, until: 2) == true)
        durability.writeFinished(1, at: 0)
        #expect(durability.takeReleased() == nil)
        durability.writeFinished(2, at: 0)
        #expect(durability.takeReleased() == answer)
        #expect(durability.hold(answer, until: 2) == false)
    }

    @Test func `a finished write ends a stall, and a new write does not`() {
        var durability = LogDurability()
        durability.writeStarted(at: 100)
        durability.writeStarted(at: 110)
        #expect(durability.isStalled(longerThan: 10, at: 111))
        durability.writeFinished(1, at: 111)
        #expect(!durability.isStalled(longerThan: 10, at: 121))
    }

    @Test func `a commit index is written once`() {
        var durability = LogDurability()
        #expect([3, 4, 4].map { durability.beginRecording(commit: $0, logged: 3) } == [false, true, false])
    }
}
