import KVNode
import KVReplication
import KVRequests
import KVSimulation

/// Checks that long strings leave no garbage behind; run it when all clients are idle or gone.
struct UploadAudit {
    /// Every key of an upload contains this text, and no other key or value of a run does.
    static let mark = "upload:"

    let stage: SessionStage
    let hosts: () -> [SimulatedCluster.Host]

    func run(_ wait: ApplicationWorkload.Wait) throws {
        func passSecond() throws {
            let end = stage.world.now + 1_000_000_000
            try wait("time passes", 2) { stage.world.now >= end }
        }
        // Verify the pages only when the uploads are gone, because FLUSHALL leaves an upload's key without its pages.
        var left = try uploads()
        // In a calm run, each node can remove its uploads itself. After a fault, they may have to expire.
        if !left.isEmpty, !stage.plan.isCalm {
            stage.count(.expiredUpload, times: left.count)
            // Clocks and logs may differ by minutes after a clock's fault, so all clocks move to one later time.
            let clocks = stage.cluster.hosts.map(\.clock)
            let logTimes = hosts().flatMap { $0.node?.hostedReplicas.map(\.lastLoggedTime) ?? [] }
            let later = ((clocks.map(\.wallMilliseconds) + logTimes).max() ?? 0) + UploadedValue.lifeMilliseconds
            for clock in clocks { clock.wallOffsetMilliseconds += later - clock.wallMilliseconds }
        }
        for _ in 0..<30 where !left.isEmpty {
            try passSecond()
            left = try uploads()
        }
        guard left.isEmpty else { throw SessionInvariant.uploads.violation(left.joined(separator: "\n")) }
        let counts = try CollectionAudit.run(on: hosts, passSecond: passSecond)
        stage.count(StringCount.orphanedPage, times: counts[.orphanedPage] ?? 0)
        stage.count(.paged, times: try CollectionAudit.pagedStrings(on: hosts()).count)
    }

    private func uploads() throws -> [String] {
        try CollectionAudit.pagedStrings(on: hosts()).filter { $0.contains(Self.mark) }
    }
}
