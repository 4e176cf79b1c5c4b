import KVBase
import KVReplication
import NIOCore
import Testing

@testable import KVPeer
@testable import KVRaft

/// Pins the bytes of every kind of Raft message, because nodes of different releases talk to each other.
struct RaftWireTests {
    private static let entry = Entry(index: 71, term: 7, kind: .commands, time: 5, checksum: 9, payload: [255])

    /// Each message with its frame in hexadecimal, without the frame's header.
    private static let pinned: [(Message, String)] = [
        (
            Message(
                .preVote,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                logTerm: 8,
                index: 70,
                commit: 69,
                context: 7
            ), "2a140a12080310011801200228093008384640456007"
        ),
        (
            Message(
                .preVoteResponse,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                commit: 69,
                isRejected: true,
                context: 7
            ), "2a120a1008031002180120022809404548016007"
        ),
        (
            Message(
                .vote,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                logTerm: 8,
                index: 70,
                commit: 69,
                isForced: true,
                context: 7
            ), "2a160a140803100318012002280930083846404550016007"
        ),
        (
            Message(.voteResponse, from: ReplicaID(1), to: ReplicaID(2), term: 9, commit: 69, context: 7),
            "2a100a0e0803100418012002280940456007"
        ),
        (
            Message(
                .append,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                logTerm: 6,
                index: 70,
                commit: 69,
                rejectHint: 12,
                entries: [entry]
            ), "2a2b0a2908031005180120022809300638464045580c6a150a01471201071a01012201052a0409000000320101ff"
        ),
        (
            Message(.appendResponse, from: ReplicaID(1), to: ReplicaID(2), term: 9, index: 70),
            "2a0e0a0c080310061801200228093846"
        ),
        (
            Message(
                .appendResponse,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                logTerm: 8,
                index: 70,
                isRejected: true,
                rejectHint: 12
            ), "2a140a1208031006180120022809300838464801580c"
        ),
        (
            Message(
                .appendResponse,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                isRejected: true,
                rejectHint: 12,
                context: 1
            ), "2a120a10080310061801200228094801580c6001"
        ),
        (
            Message(
                .heartbeat,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                index: 64,
                commit: 69,
                isForced: true,
                rejectHint: 33,
                context: 5,
                configuration: [4, 2]
            ), "2a180a16080310071801200228093840404550015821600570020402"
        ),
        (
            Message(
                .heartbeatResponse,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                index: 64,
                commit: 100,
                isForced: true,
                rejectHint: 33,
                context: 5
            ), "2a160a140803100818012002280938404064500158216005"
        ),
        (
            Message(
                .snapshot,
                from: ReplicaID(1),
                to: ReplicaID(2),
                term: 9,
                logTerm: 8,
                index: 70,
                configuration: [9, 8, 7]
            ), "2a120a1008031009180120022809300838467003090807"
        ),
        (Message(.timeoutNow, from: ReplicaID(1), to: ReplicaID(2), term: 9), "2a0c0a0a0803100a180120022809"),
        (
            Message(.readIndex, from: ReplicaID(1), to: ReplicaID(2), term: 9, context: 5),
            "2a0e0a0c0803100b1801200228096005"
        ),
        (
            Message(.readIndexResponse, from: ReplicaID(1), to: ReplicaID(2), term: 9, index: 70, context: 5),
            "2a100a0e0803100c18012002280938466005"
        ),
        (
            Message(.readIndexResponse, from: ReplicaID(1), to: ReplicaID(2), term: 9, isRejected: true, context: 5),
            "2a100a0e0803100c18012002280948016005"
        ),
    ]

    @Test func `every kind is pinned`() {
        #expect(Set(Self.pinned.map { $0.0.kind }) == Set(MessageKind.allCases))
    }

    @Test(arguments: pinned) func `a message is written as its pinned bytes and read back`(
        message: Message,
        hex: String
    ) throws {
        let sent = [PeerMessage.raft(GroupID(3), message)]
        var frame = ByteBuffer()
        #expect(StreamEnvelope.encode(sent[...], into: &frame))
        let header = frame.readMultipleIntegers(endianness: .little, as: (UInt32, UInt32, UInt32).self)
        let envelopeBytes = Int(try #require(header).1)
        #expect(frame.hexDump(format: .compact) == hex)
        #expect(StreamEnvelope.decode(frame, envelopeBytes: envelopeBytes) == sent)
    }
}
