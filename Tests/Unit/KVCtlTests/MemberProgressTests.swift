import FoundationEssentials
import KVClient
import Testing

@testable import kvctl

@Suite struct `how far a change of members is` {
    private func line(
        state: String = "catching_up",
        role: String = "voter",
        snapshots: String = "",
        waits: [ClusterPlacement.Wait] = []
    ) throws -> String {
        let members = """
            {"cluster":"1","leader":"1","members":[{"id":"4","role":"\(role)","state":"\(state)","reachable":true,
            "replicas":[{"group":"1","replica":"9","role":"learner","lag":120}]}]}
            """
        let decoder = JSONDecoder()
        return MemberProgress(
            try decoder.decode(ClusterMembers.self, from: Data(members.utf8)),
            try decoder.decode([NodeStatus.Snapshot].self, from: Data("[\(snapshots)]".utf8)),
            waits
        ).line
    }

    @Test func `says why the standby keeps a leaving node`() throws {
        let waits = [41, 4].map { ClusterPlacement.Wait(goal: "standby", isBlocked: false, text: "node \($0) stays") }
        #expect(try line(state: "leaving", waits: waits) == "node 4 stays")
        #expect(try line(state: "leaving", waits: [waits[0]]) == "node 4 is leaving")
    }

    @Test func `shows a snapshot's progress, size and rate`() throws {
        let snapshot = """
            {"group":"1","node":"4","totalBytes":42949672960,"arrivedBytes":21474836480,"reusedBytes":0,"bytesPerSecond":33554432}
            """
        #expect(
            try line(snapshots: snapshot)
                == "node 4 is catching up (group 1 learner, has 20 GiB of 40 GiB of its snapshot, 32 MiB/s)"
        )
        #expect(
            try line(state: "steady", role: "learner", snapshots: snapshot)
                == "learner 4 is catching up (group 1: has 20 GiB of 40 GiB of its snapshot, 32 MiB/s)"
        )
    }

    @Test func `shows the bytes reused from an earlier transfer`() throws {
        let snapshot = """
            {"group":"1","node":"4","totalBytes":42949672960,"arrivedBytes":21474836480,"reusedBytes":10737418240,"bytesPerSecond":0}
            """
        #expect(try line(snapshots: snapshot).contains("of its snapshot (10 GiB from an earlier try), 0 B/s"))
    }

    @Test func `shows why a snapshot cannot be sent`() throws {
        let snapshot = #"{"group":"1","node":"4","problem":"its disk has 5 bytes free"}"#
        #expect(
            try line(snapshots: snapshot)
                == "node 4 is catching up (group 1 learner, cannot send a snapshot: its disk has 5 bytes free)"
        )
    }

    @Test func `shows the lag if no snapshot is needed`() throws {
        let other = #"{"group":"2","node":"4","totalBytes":5},{"group":"1","node":"5","totalBytes":5}"#
        #expect(try line(snapshots: other) == "node 4 is catching up (group 1 learner, 120 behind)")
    }
}
