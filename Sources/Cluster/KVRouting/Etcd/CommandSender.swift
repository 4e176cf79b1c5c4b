import KVBase
import KVEtcd
import KVNodeCore
import KVReplication
import KVRequests

/// Sends a client's command to a replica that may answer it, and repeats the command if that is harmless.
///
/// Use it only on the home scheduler.
struct CommandSender: Sendable {
    private static let pauseNanosecondsMin: UInt64 = 20_000_000

    let link: KeyspaceLink
    let seen: SeenState

    func submit(_ command: EtcdCommand, _ completion: @escaping KeyspaceLink.Completion) {
        let start = link.now
        guard command.isSerializable else { return askLeader(command, since: start, completion) }
        // Unlike an etcd member, a follower here may acknowledge a write before applying it, so a local read could miss
        // the client's own write. If the local replica is behind a revision that this node has already returned, read
        // from the leader instead.
        let (revision, compacted) = (seen.revision, seen.compacted)
        link.submit(command, .stale) { result in
            guard case .success(let answer) = result,
                (answer.revision >= revision && answer.compacted >= compacted)
                    || link.settings.plantedBugs.contains(.staleReadMissesOwnWrite)
            else { return askLeader(command, since: start, completion) }
            completion(result)
        }
    }

    private func askLeader(_ command: EtcdCommand, since start: UInt64, _ completion: @escaping KeyspaceLink.Completion)
    {
        link.submit(command) { result in
            guard case .failure(.failed(let error)) = result else { return completion(result) }
            let (waited, patience) = (link.now - start, link.settings.group.requestTimeoutNanoseconds)
            guard waited < patience else { return completion(result) }
            let isRenewal = if case .renew = command { true } else { false }
            if error.isOfFullEntry || (isRenewal && error.code == .unknownOutcome) {
                return askLeader(command, since: start, completion)
            }
            guard error.code == .overloaded else { return completion(result) }
            // etcd's clients do not repeat a request that found a full queue. The pauses grow, to add little load.
            link.after(nanoseconds: min(Self.pauseNanosecondsMin + waited / 2, patience - waited)) {
                askLeader(command, since: start, completion)
            }
        }
    }
}
