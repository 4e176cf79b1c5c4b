import KVBase
import KVController
import KVEnvironment
import KVEtcd
import KVEtcdSnapshot
import KVNodeCore
import KVReplication
import KVRequests
import KVShard
import KVStorage

/// Makes etcd's snapshot files from this node's replicas, for the `SnapshotDownload` of any node.
///
/// Each file is made from one storage snapshot, so neither writes, compactions nor elections disturb it. A piece is made
/// only when it is asked for, on a worker.
///
/// SENDABLE: touched on the home scheduler only.
final class SnapshotSource: @unchecked Sendable {
    enum Step: Int64 { case open, read, close }

    /// SENDABLE: a worker owns `writer` while `isBusy` is set; the rest belongs to the home scheduler.
    private final class Save: @unchecked Sendable {
        let link: KeyspaceLink
        var reader: ShardReader<Tablet>?
        var writer: EtcdSnapshotWriter?
        var isBusy = true
        var usedAt: UInt64

        init(_ link: KeyspaceLink) { (self.link, usedAt) = (link, link.now) }
    }

    private struct Name: Hashable {
        let client: NodeID
        let id: Int64
    }

    private typealias Answer = @Sendable (Result<[UInt8], ServiceError>) -> Void

    /// Its question is `keyspace · id · step`; see docs/formats/etcd.md.
    static let service = "etcd.snapshot"
    private static let savesMax = 4
    /// An unread save keeps overwritten data on disk; a listener drops a client that has stopped well before this.
    private static let idleNanosecondsMax: UInt64 = 120_000_000_000
    private static let sweepNanoseconds: UInt64 = 1_000_000_000

    private let router: Router
    private var saves: [Name: Save] = [:]
    private var isSweepScheduled = false

    init(_ router: Router, _ services: ClusterServices) {
        self.router = router
        services.add(Self.service) { [weak self] question, client, answer in
            switch KeyspaceQuestion.decode(question, count: 3) {
            case .failure(let error): answer(.failure(error))
            case .success(let numbers): self?.serve(numbers, for: client, answer)
            }
        }
    }

    private var node: NodeID { router.core.settings.node }

    private func serve(_ numbers: [Int64], for client: NodeID, _ answer: @escaping Answer) {
        let name = Name(client: client, id: numbers[1])
        switch Step(rawValue: numbers[2]) {
        case .open: open(name, KeyspaceLink(number: Int(numbers[0]), router: router), answer)
        case .read: read(name, answer)
        case .close:
            saves[name] = nil
            answer(.success([]))
        case nil: answer(.failure(ServiceError(.badRequest, "node \(node) does not know this step; upgrade it")))
        }
    }

    private func open(_ name: Name, _ link: KeyspaceLink, _ answer: @escaping Answer) {
        guard saves.count < Self.savesMax else {
            let text = "node \(node) is already sending \(Self.savesMax) snapshots; try again when one has finished"
            return answer(.failure(ServiceError(.overloaded, text)))
        }
        guard let replica = link.replica, let machine = link.machine else { return answer(.failure(replicaIsGone)) }
        let save = Save(link)
        saves[name] = save
        scheduleSweep()
        // The barrier makes the snapshot include every write that was acknowledged before the call.
        replica.barrier { [self, store = machine.store] error in
            link.home.execute { [self] in
                if let error { return fail(name, error, answer) }
                // The writes to a frozen shard may already go to another group.
                guard link.replica === replica, let machine = link.machine, machine.store === store,
                    let owner = router.core.cluster.owner(of: link.shard), machine.serves(owner.epoch)
                else {
                    return fail(name, ServiceError(.moving, "the keyspace's shard is moving; try again"), answer)
                }
                (save.reader, save.isBusy) = (machine.readerOfNow, false)
                read(name, answer)
            }
        }
    }

    private func read(_ name: Name, _ answer: @escaping Answer) {
        guard let save = saves[name], !save.isBusy, let reader = save.reader, let slot = save.link.slot else {
            let text = "node \(node) has dropped the snapshot, because it restarted or waited too long; try again"
            return answer(.failure(ServiceError(.unavailable, text)))
        }
        // A replica that was removed, replaced or found damaged cannot vouch for its files.
        guard save.link.machine?.store === reader.store else { return fail(name, replicaIsGone, answer) }
        save.isBusy = true
        router.core.environment.scanners.submit { [self, home = save.link.home] in
            let made = Result {
                var writer = try save.writer.take() ?? EtcdSnapshotWriter(reader.etcdRowsForOnePass, slot: slot)
                let piece = try writer.next()
                save.writer = writer
                return (encoded: piece.encoded, isLast: piece.isLast)
            }
            home.execute { [self] in
                (save.isBusy, save.usedAt) = (false, save.link.now)
                switch made {
                case .failure(let error): fail(name, explain(error), answer)
                case .success(let piece):
                    if piece.isLast { saves[name] = nil }
                    answer(.success(piece.encoded))
                }
            }
        }
    }

    private func fail(_ name: Name, _ error: ServiceError, _ answer: Answer) {
        saves[name] = nil
        answer(.failure(error))
    }

    private var replicaIsGone: ServiceError {
        ServiceError(.unavailable, "the keyspace's replica on node \(node) has moved or failed; try again")
    }

    private func explain(_ error: any Error) -> ServiceError {
        guard let refusal = error as? EtcdRefusal else {
            let text = "node \(node) cannot read its replica (\(error)); save at another node, and see 'kvctl status'"
            return ServiceError(.internalError, text)
        }
        return ServiceError(.conflict, String(refusal.message.trimmingPrefix("kv: ")))
    }

    /// Drops the saves whose nodes have gone without closing them; no timer runs while there are no saves.
    private func scheduleSweep() {
        guard !saves.isEmpty, !exchange(&isSweepScheduled, with: true) else { return }
        _ = router.core.home.schedule(afterNanoseconds: Self.sweepNanoseconds) { [weak self] in
            guard let self else { return }
            saves = saves.filter { [router] name, save in
                router.core.cluster.isReachable(name.client)
                    && (save.isBusy || save.link.now < save.usedAt + Self.idleNanosecondsMax)
            }
            isSweepScheduled = false
            scheduleSweep()
        }
    }
}
