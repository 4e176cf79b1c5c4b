import KVBase
import KVTransport
import NIOCore
import Testing

@testable import KVPeer
@testable import KVRaft

/// Pins the bytes of every kind of Raft message, because nodes of different releases talk to each other.
struct RaftWireTests {
    private static let entry = Entry(index: 71, term: 7, kind: .commands, time: 5, checksum: 9, payload: [255])
    private static let commit = Message.KnownCommit(index: 69, term: 7)
    private static let state = Message.StateDigest(index: 64, digest: 33)

    /// Each message with its frame in hexadecimal, without the frame's header.
    private static let pinned: [(Message.Payload, String)] = [
        (
            .preVote(.init(lastIndex: 70, lastTerm: 8, isTransfer: false, commit: commit)),
            "2a140a12080310011801200228093008384640456007"
        ),
        (.preVoteResponse(.init(isGranted: false, commit: commit)), "2a120a1008031002180120022809404548016007"),
        (
            .vote(.init(lastIndex: 70, lastTerm: 8, isTransfer: true, commit: commit)),
            "2a160a140803100318012002280930083846404550016007"
        ),
        (.voteResponse(.init(isGranted: true, commit: commit)), "2a100a0e0803100418012002280940456007"),
        (
            .append(.init(previousIndex: 70, previousTerm: 6, commit: 69, acknowledged: 12, entries: [entry])),
            "2a2b0a2908031005180120022809300638464045580c6a150a01471201071a01012201052a0409000000320101ff"
        ),
        (.appendAccepted(through: 70), "2a0e0a0c080310061801200228093846"),
        (.appendRefused(.init(index: 70, hintIndex: 12, hintTerm: 8)), "2a140a1208031006180120022809300838464801580c"),
        (
            .appendRefused(.init(index: 0, hintIndex: 12, wantsRebuild: true)),
            "2a120a10080310061801200228094801580c6001"
        ),
        (
            .heartbeat(.init(commit: 69, readRound: 5, agreedState: state, refusesWrites: true, standings: [4, 2])),
            "2a180a16080310071801200228093840404550015821600570020402"
        ),
        (
            .heartbeatResponse(.init(readRound: 5, leaseNanoseconds: 100, state: state, isDiskFull: true)),
            "2a160a140803100818012002280938404064500158216005"
        ),
        (
            .heartbeatResponse(.init(readRound: 5, leaseNanoseconds: 0, isDiskSuspect: true)),
            "2a100a0e0803100818012002280930016005"
        ),
        (
            .snapshot(.init(index: 70, term: 8, configuration: [9, 8, 7])),
            "2a120a1008031009180120022809300838467003090807"
        ),
        (.timeoutNow, "2a0c0a0a0803100a180120022809"),
        (.readIndex(request: 5), "2a0e0a0c0803100b1801200228096005"),
        (.readIndexResponse(request: 5, index: 70), "2a100a0e0803100c18012002280938466005"),
        (.readIndexResponse(request: 5, index: 70, time: 3), "2a120a100803100c180120022809384640036005"),
        (.readIndexResponse(request: 5, index: nil), "2a100a0e0803100c18012002280948016005"),
    ]

    @Test func `every kind is pinned`() {
        #expect(Set(Self.pinned.map { $0.0.kind }) == Set(MessageKind.allCases))
    }

    @Test(arguments: pinned) func `a message is written as its pinned bytes and read back`(
        payload: Message.Payload,
        hex: String
    ) throws {
        let sent = [PeerMessage.raft(GroupID(3), Message(payload, from: ReplicaID(1), to: ReplicaID(2), term: 9))]
        var frame = ByteBuffer()
        #expect(StreamEnvelope.encode(sent[...], into: &frame))
        let header = frame.readMultipleIntegers(endianness: .little, as: (UInt32, UInt32, UInt32).self)
        let envelopeBytes = Int(try #require(header).1)
        #expect(frame.hexDump(format: .compact) == hex)
        #expect(StreamEnvelope.decode(frame, envelopeBytes: envelopeBytes) == sent)
    }
}
