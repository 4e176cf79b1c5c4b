import KVBase
import KVEnvironment
import KVRaft
import KVStorage
import Synchronization

/// A copy of a group's tablets at a single log index, stored in a separate folder.
struct GroupCheckpoint: Sendable {
    let folder: String
    let manifest: SnapshotManifest

    /// Checkpoints all tablets at the applied index.
    ///
    /// Their memtables are sealed in this turn, then flushed, and the tables are linked into a new folder. `completion`
    /// runs on the home scheduler. `trails` has one trail for each tablet, if a later checkpoint may build on this one.
    static func create(
        of group: GroupReplica,
        named name: String,
        following trails: [FlushTrail]? = nil,
        on workers: any WorkerPool,
        _ completion: @escaping @Sendable (Result<GroupCheckpoint, any Error>) -> Void
    ) {
        let (folder, index, tablets) = (group.store.path(name), group.appliedIndex, group.tablets)
        // The checkpoint must reflect exactly the state at `index`, so refuse if anything is ahead. The membership can
        // be ahead after a restart. A tablet can be ahead if the next entry is only partly applied.
        guard !group.pipeline.isInstalling, group.stopReason == nil, !group.isQuarantined,
            index >= group.store.state.membershipIndex, tablets.allSatisfy({ $0.tablet.mark.appliedIndex <= index }),
            let term = group.core.term(at: index)
        else {
            return completion(
                .failure(SnapshotReceiver.Refusal(reason: "the group's state cannot be copied right now"))
            )
        }
        let (host, names, loggedTime) = (group.host, tablets.map(\.name), group.machine.loggedTime)
        let termStarts = group.termStarts
        // Count one extra step, so that the collector also completes for a group without tablets.
        let collector = CheckpointCollector(count: tablets.count + 1) { [membership = group.membership] failure in
            workers.submit {
                let result = Result {
                    if let failure {
                        // Any leftovers are removed when the group is opened.
                        try? host.fileSystem.removeTree(folder)
                        throw failure
                    }
                    let parts = try parts(in: folder, names: names, host.fileSystem)
                    var made = SnapshotManifest(index: index, term: term, membership: membership.encoded, parts: parts)
                    (made.loggedTime, made.termStarts) = (loggedTime, termStarts)
                    return GroupCheckpoint(folder: folder, manifest: made)
                }
                host.home.execute { completion(result) }
            }
        }
        do {
            try host.fileSystem.createDirectory(folder)
        } catch {
            return completion(.failure(error))
        }
        for (position, hosted) in tablets.enumerated() {
            hosted.tablet.checkpoint(into: "\(folder)/\(hosted.shard)", following: trails?[position]) { result in
                if case .failure(let error) = result { collector.finish(error) } else { collector.finish(nil) }
            }
        }
        collector.finish(nil)
    }

    /// Lists the files of each tablet's copy.
    static func parts(
        in folder: String,
        names: [GroupManifestState.TabletName],
        _ fileSystem: any FileSystem
    ) throws -> [SnapshotManifest.Part] {
        try names.map { name in
            let directory = "\(folder)/\(name.shard)"
            let files = try fileSystem.list(directory).map { file in
                let path = directory + "/" + file
                // Ignore a failure to read the table's id, because damage is detected later, when the table is sent.
                let uid = SSTableCheck.isTable(file) ? try? SSTableCheck.uid(fileSystem, path) : nil
                return SnapshotManifest.File(name: file, size: try fileSystem.size(path), tableUID: uid ?? 0)
            }
            return SnapshotManifest.Part(shard: name.shard, epoch: name.epoch, files: files)
        }
    }
}

/// Waits for the checkpoints of all tablets.
///
/// SENDABLE: a mutex guards its state.
private final class CheckpointCollector: Sendable {
    private struct State {
        var open: Int
        var failure: (any Error)?
    }

    private let state: Mutex<State>
    private let completion: @Sendable ((any Error)?) -> Void

    init(count: Int, _ completion: @escaping @Sendable ((any Error)?) -> Void) {
        state = Mutex(State(open: count))
        self.completion = completion
    }

    func finish(_ error: (any Error)?) {
        let outcome = state.withLock { state -> State? in
            state.open -= 1
            if state.failure == nil { state.failure = error }
            return state.open == 0 ? state : nil
        }
        if let outcome { completion(outcome.failure) }
    }
}
