import KVAdminModel
import KVArchive
import KVBackup
import KVBase
import KVFakeObjectStore
import KVSimulation

/// Scheduled backups that run until the main site is lost, and that a new cluster must leave as they are.
struct SiteBackups {
    private let placed: ScriptedCluster
    private let archive: SimulatedArchive

    /// Returns once the first backup is complete.
    init(_ placed: ScriptedCluster) throws {
        (self.placed, archive) = (placed, SimulatedArchive(placed, placed.world.randomness.split()))
        try archive.schedule(every: 4, keep: 20)
        try archive.wait("the first backup ends") { $0.state == "ok" }
    }

    /// Waits for a backup that begins after this call.
    func awaitCatchingUp() throws {
        let now = backupTimeText(placed.runningMembers.map(\.clock.wallMilliseconds).max() ?? 0)
        try archive.wait("the backups catch up") { $0.state == "ok" && $0.backups.last?.time ?? "" > now }
    }

    /// Checks the destination after a recovery; only the recovered cluster's nodes may still run.
    ///
    /// `mayFork` says that the main site has run from older disk images, and so has two histories.
    func audit(isNewCluster: Bool, mayFork: Bool) throws {
        if isNewCluster {
            let calls = archive.store.calls.count
            try archive.wait("the alarm is raised") { $0.alarm?.contains("belongs to cluster") == true }
            try placed.run(for: .seconds(1))
            let writes = archive.store.calls.dropFirst(calls).filter(\.isWrite)
            try SiteInvariant.backups.require(writes.isEmpty, "the new cluster has written: \(writes)")
        } else {
            try awaitCatchingUp()
        }
        for id in placed.running { placed.crash(id) }
        let contents = try archive.run { [store = archive.store] in try await ArchiveReader(store).verify() }
        let isExplained =
            contents.problems.isEmpty || (mayFork && contents.forkedAt != nil && contents.problems.count == 1)
        try SiteInvariant.backups.require(isExplained && !contents.spans.isEmpty, "\(contents)")
    }
}
