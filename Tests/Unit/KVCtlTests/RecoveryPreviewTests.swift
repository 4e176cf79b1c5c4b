import KVBase
import KVClient
import Testing

@testable import kvctl

struct RecoveryPreviewTests {
    private static let nowMs: UInt64 = 1_772_366_400_000
    private var preview = ClusterRecovery(.preview, "", in: ClusterID(high: 1, low: 2))

    @Test(
        arguments: [(4_900, "(4 s ago)"), (600_000, "(10 min ago)"), (11_520_000, "(3 h 12 min ago)"), (-1, "clock")]
            as [(Int64, String)]
    )
    mutating func `the recovery point is shown with its age`(ageMs: Int64, text: String) {
        preview.recoveryPointMs = UInt64(Int64(Self.nowMs) - ageMs)
        #expect(preview.previewText(nowMs: Self.nowMs).contains(text))
    }

    @Test mutating func `a missing recovery point and a recent loss are pointed out`() {
        (preview.standbyInconsistency, preview.recentlyLost) = ("a snapshot", ["2"])
        let text = preview.previewText()
        #expect(text.contains("NO RECOVERY POINT") && text.contains("warning: Node 2 left less than a minute ago"))
    }

    @Test mutating func `a plan that leaves out a running node is refused, even if it does not know that node`() {
        (preview.survivors, preview.lostNodes, preview.startsNewCluster) = (["4"], ["1", "2", "3"], true)
        #expect(preview.refusal(ofLeavingOut: ["4"]) == nil)
        #expect(preview.refusal(ofLeavingOut: ["4", "3"])?.contains("would give up node 3") == true)
        #expect(preview.refusal(ofLeavingOut: ["4", "7"])?.contains("do not know node 7") == true)
    }

    @Test mutating func `the preview of hundreds of groups fits on a screen`() {
        preview.groups = (0..<300).map {
            .init(GroupID($0), survivor: NodeID(4), lastIndex: 9, lastTimeMs: Self.nowMs, losesNothing: false)
        }
        let text = preview.previewText()
        #expect(text.split(separator: "\n").count < 24 && text.contains("and 284 more"))
    }
}
