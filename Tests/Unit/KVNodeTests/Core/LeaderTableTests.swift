import KVBase
import Testing

@testable import KVNodeCore

struct LeaderTableTests {
    private let group = GroupID(4)
    private let old = NodeID(2)
    private let new = NodeID(1)

    @Test func `the claim with the highest term wins, in any order of arrival`() {
        var table = LeaderTable()
        #expect(table.replaceClaims(of: new, with: LeaderClaims([group: 8])) == [group])
        #expect(table.replaceClaims(of: old, with: LeaderClaims([group: 7])) == [])
        #expect(table[group]?.node == new)
    }

    @Test func `a claim ends when its node no longer lists it`() {
        var table = LeaderTable()
        _ = table.replaceClaims(of: old, with: LeaderClaims([group: 7, GroupID(5): 1]))
        #expect(table.replaceClaims(of: old, with: LeaderClaims([GroupID(5): 1])) == [group])
        #expect(table[group] == nil)
    }

    @Test func `a local follower is believed unless a claim is newer or it knows no leader`() {
        var table = LeaderTable()
        _ = table.replaceClaims(of: new, with: LeaderClaims([group: 8]))
        #expect(table.leader(of: group, known: old, term: 9) == old)
        #expect(table.leader(of: group, known: old, term: 7) == new)
        #expect(table.leader(of: group, known: nil, term: 9) == new)
    }

    @Test func `claims have the documented bytes`() throws {
        let claims = LeaderClaims([group: 300, GroupID(1): 2])
        #expect(claims.encoded == [1, 2, 4, 0xac, 2])
        #expect(try LeaderClaims(decoding: claims.encoded) == claims)
        #expect(throws: DecodingError.self) { try LeaderClaims(decoding: [1]) }
    }
}
