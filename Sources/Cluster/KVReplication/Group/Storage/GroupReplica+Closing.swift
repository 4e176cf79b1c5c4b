import KVEnvironment
import KVStorage

// Closes a group's files when the node stops or the replica is deleted.

extension GroupReplica {
    /// Keeps the group's directory from being deleted while it is in use; every reader and job holds this lease.
    package var directoryLease: GroupDirectory.Lease { store.lease }

    /// Closes the tablets and then the manifest cleanly, so that later damage to any of their bytes is detected.
    ///
    /// Call on the home scheduler, after `stop`; `completion` runs there too.
    package func closeFiles(completion: @escaping @Sendable () -> Void) {
        let store = store
        let tablets = machine.tablets.map(\.tablet)
        let pending = PendingCloses(count: tablets.count) { store.close(completion: completion) }
        guard !tablets.isEmpty else { return store.close(completion: completion) }
        for tablet in tablets {
            tablet.close { [home = host.home] in home.execute { pending.closed() } }
        }
    }

    /// Closes tablets that are no longer needed, and deletes their directories; any thread may call it.
    func remove(_ tablets: [HostedTablet]) {
        for hosted in tablets { removal(of: hosted)() }
    }

    /// Like `remove`, for tablets that have served reads; each stays until its open answers are released.
    ///
    /// Home scheduler only.
    func retire(_ tablets: [HostedTablet]) {
        for hosted in tablets { host.answers.whenUnread(hosted.tablet, removal(of: hosted)) }
    }

    private func removal(of hosted: HostedTablet) -> () -> Void {
        let (fileSystem, path) = (host.fileSystem, store.directory + "/" + hosted.name.directory)
        // Any leftovers are removed when the group is opened.
        return { hosted.tablet.close { try? fileSystem.removeTree(path) } }
    }
}

/// Counts tablets that are being closed.
///
/// SENDABLE: touched on the home scheduler only.
private final class PendingCloses: @unchecked Sendable {
    private var count: Int
    private let completion: @Sendable () -> Void

    init(count: Int, completion: @escaping @Sendable () -> Void) {
        self.count = count
        self.completion = completion
    }

    func closed() {
        count -= 1
        if count == 0 { completion() }
    }
}
