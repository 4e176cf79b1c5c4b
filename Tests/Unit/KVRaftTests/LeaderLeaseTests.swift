import Testing

@testable import KVRaft

/// Tests `LeaderLease` alone; `LeaseTests` covers whole groups.
struct LeaderLeaseTests {
    private static let length: UInt64 = 100

    private func holds(_ lease: LeaderLease, at now: UInt64) -> Bool {
        lease.holds(at: now, for: Self.length)
    }

    private func confirmed(at now: UInt64) -> LeaderLease {
        var lease = LeaderLease()
        lease.roundBegan(at: now)
        lease.roundConfirmed()
        return lease
    }

    @Test func `it holds from when the round was sent, for its length`() {
        let lease = confirmed(at: 50)
        #expect(lease.start == 50)
        #expect(!holds(lease, at: 49))
        #expect(holds(lease, at: 50))
        #expect(holds(lease, at: 149))
        #expect(!holds(lease, at: 150))
    }

    @Test func `only a round that began and was confirmed gives one`() {
        var lease = LeaderLease()
        #expect(!holds(lease, at: 0))
        lease.roundConfirmed()
        #expect(lease.start == nil)
        lease.roundBegan(at: 10)
        #expect(lease.start == nil)
        lease.roundConfirmed()
        #expect(lease.start == 10)
        // Starting the next round keeps the confirmed lease.
        lease.roundBegan(at: 30)
        #expect(lease.start == 10)
        lease.roundConfirmed()
        #expect(lease.start == 30)
    }

    @Test func `a second word about a round changes nothing`() {
        var lease = confirmed(at: 10)
        lease.roundConfirmed()
        #expect(lease.start == 10)
    }

    @Test func `another configuration ends it, and what its rounds would have given`() {
        var lease = confirmed(at: 10)
        lease.roundBegan(at: 20)
        lease.configurationChanged()
        #expect(lease.start == nil)
        lease.roundConfirmed()
        #expect(lease.start == nil, "the other quorum's answer")
        lease.roundBegan(at: 30)
        lease.roundConfirmed()
        #expect(lease.start == 30)
    }

    @Test func `a lease that was given up is not renewed`() {
        var lease = confirmed(at: 10)
        lease.roundBegan(at: 20)
        lease.giveUp()
        #expect(lease.start == nil)
        lease.roundConfirmed()
        #expect(lease.start == nil)
        lease.roundBegan(at: 30)
        lease.roundConfirmed()
        #expect(lease.start == nil)
    }
}
