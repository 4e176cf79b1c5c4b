import Testing

@testable import KVReplication

struct TransferLimitsTests {
    private let limits = TransferLimits(chunkBytes: 256 << 10)
    private let small: UInt64 = 8 << 20
    private let large: UInt64 = 9 << 20

    @Test func `a node receives one large snapshot and sends two`() {
        #expect(limits.admits(.incoming, bytes: large, isForVoter: false, running: [small, small]))
        #expect(!limits.admits(.incoming, bytes: large, isForVoter: false, running: [large]))
        #expect(limits.admits(.outgoing, bytes: large, isForVoter: false, running: [large, small]))
        #expect(!limits.admits(.outgoing, bytes: large, isForVoter: false, running: [large, large]))
    }

    @Test func `voters and small snapshots never wait`() {
        #expect(limits.admits(.incoming, bytes: large, isForVoter: true, running: [large, large]))
        #expect(limits.admits(.outgoing, bytes: small, isForVoter: false, running: [large, large]))
    }
}
