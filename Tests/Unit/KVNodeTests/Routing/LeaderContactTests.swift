import KVBase
import Testing

@testable import KVRouting

@Suite struct LeaderContactTests {
    /// Builds the `LeaderContact` of a node with two data groups.
    ///
    /// Each element of `looks` lists the groups that had no leader at one check.
    private func contact(after looks: [[UInt32]], reachesMajority: Bool = true) -> LeaderContact {
        var contact = LeaderContact()
        for (now, groups) in looks.enumerated() {
            contact.note(
                leaderless: Set(groups.map { GroupID($0) }),
                dataGroupCount: 2,
                reachesMajority: reachesMajority,
                now: UInt64(now),
                patienceNanoseconds: 2
            )
        }
        return contact
    }

    @Test func `successive elections do not add up`() {
        #expect(contact(after: [[1], [1, 2], [2], [1], [1]]).lostGroups.isEmpty)
    }

    @Test func `a node is cut off in a minority or without any data group, but not by the loss of one group`() {
        #expect(contact(after: [[0], [0], [0]], reachesMajority: false).isCutOff)
        #expect(contact(after: [[1, 2], [1, 2], [1, 2]]).isCutOff)
        #expect(!contact(after: [[1, 2], [1, 2], [1, 2], []]).isCutOff)
        let partial = contact(after: [[0, 1], [0, 1], [0, 1]])
        #expect(!partial.isCutOff && partial.lostGroups == [GroupID(0), GroupID(1)])
    }
}
