import KVObjectStore
import Synchronization

/// Hands out a destination's store, after checking each time that the running cluster owns it.
final class StoreAccess: Sendable {
    private let host: ArchiveHost
    /// The store is kept for its pool of connections.
    private let kept = Mutex<(claim: Claim, store: any ObjectStore)?>(nil)

    init(_ host: ArchiveHost) { self.host = host }

    func store(for claim: Claim) async throws -> any ObjectStore {
        let known = kept.withLock { $0?.claim == claim ? $0?.store : nil }
        let store = if let known { known } else { try await open(claim) }
        // After a failure, the files of the key and the CA are read again, because an operator may have corrected them.
        do { try await claim.owner.check(store) } catch {
            kept.withLock { $0 = nil }
            throw error
        }
        kept.withLock { $0 = (claim, store) }
        return store
    }

    /// A recovered cluster has a new id, but its group 0 still holds the claim of the original cluster.
    private func open(_ claim: Claim) async throws -> any ObjectStore {
        let running = Owner(cluster: await host.status().cluster, token: claim.owner.token)
        guard running == claim.owner else { throw running.taken(claim.destination.location, by: claim.owner.cluster) }
        return try await host.open(claim.destination)
    }
}
