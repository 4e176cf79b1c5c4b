import KVBase
import KVTransport
import Testing

@testable import KVRaft
@testable import KVReplication

struct AppendBatchTests {
    private func message(_ payload: Message.Payload) -> PeerMessage {
        .raft(GroupID(1), Message(payload, from: ReplicaID(1), to: ReplicaID(4), term: 1))
    }

    private func append(bytes: Int) -> PeerMessage {
        let payload = [UInt8](repeating: 0, count: bytes)
        let entry = Entry(index: 1, term: 1, kind: .commands, time: 0, checksum: 0, payload: payload)
        return message(.append(.init(previousIndex: 0, previousTerm: 0, commit: 0, entries: [entry])))
    }

    /// Asks a batch that began at time 0 once for each further message.
    private func answers(_ messages: [PeerMessage], at now: UInt64 = 0) -> [Bool] {
        var batch = AppendBatch(now: 0)
        return messages.indices.map { batch.mayWait(Array(messages[...$0]), now: now) }
    }

    @Test func `appends wait for 25 ms`() {
        #expect(answers([append(bytes: 9)], at: 24_999_999) == [true])
        #expect(answers([append(bytes: 9)], at: 25_000_000) == [false])
    }

    @Test func `any other message ends the wait`() {
        let heartbeat = message(.heartbeat(.init(commit: 0, readRound: 0)))
        #expect(answers([append(bytes: 9), heartbeat]) == [true, false])
    }

    @Test func `a batch ends at 64 appends or 256 KiB`() {
        #expect(answers(Array(repeating: append(bytes: 9), count: 64)).firstIndex(of: false) == 63)
        #expect(answers(Array(repeating: append(bytes: 100_000), count: 3)) == [true, true, false])
    }
}
