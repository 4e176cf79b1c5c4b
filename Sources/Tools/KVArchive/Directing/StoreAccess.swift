import KVObjectStore
import Synchronization

/// Hands out a destination's store, after checking each time that the cluster still owns it.
final class StoreAccess: Sendable {
    private let open: @Sendable (Destination) async throws -> any ObjectStore
    /// The store is kept for its pool of connections.
    private let kept = Mutex<(destination: Destination, store: any ObjectStore)?>(nil)

    init(_ host: ArchiveHost) { open = host.open }

    func store(for claim: Claim) async throws -> any ObjectStore {
        let known = kept.withLock { $0?.destination == claim.destination ? $0?.store : nil }
        let store = if let known { known } else { try await open(claim.destination) }
        // After a failure, the files of the key and the CA are read again, because an operator may have corrected them.
        do { try await claim.owner.check(store) } catch {
            kept.withLock { $0 = nil }
            throw error
        }
        kept.withLock { $0 = (claim.destination, store) }
        return store
    }
}
