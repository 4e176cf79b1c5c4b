import KVAdminModel
import KVBackup
import KVBase
import Testing

struct BackupCaptureTests {
    private struct Trouble: Error {}

    @Test func `the snapshots are released although one node and the saving fail`() async {
        var released: [String] = []
        await #expect(throws: Trouble.self) {
            try await BackupCapture.run(on: ["3": [3], "1": [1], "2": [2]]) { node, _ in
                guard node != "2" else { throw Trouble() }
                return HeldSnapshot(
                    id: "of \(node)",
                    cluster: ClusterID(high: 1, low: 1),
                    node: NodeID(1),
                    incarnation: Incarnation(1),
                    shardCount: 1,
                    isFenced: false,
                    groups: [],
                    replicas: nil
                )
            } release: { _, held in
                released.append(held.id)
                throw CancellationError()
            } save: { capture -> Void in
                #expect(capture.failures.map(\.node) == ["2"])
                #expect(capture.missing == "slots 0-16383")
                throw Trouble()
            }
        }
        #expect(released == ["of 1", "of 3"])
    }
}
