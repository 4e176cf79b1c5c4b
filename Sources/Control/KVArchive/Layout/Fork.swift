import KVBackup
import KVObjectStore

/// Records that two clusters with the same id have written to a destination.
///
/// A copy of the data directories inherits the id and the owner's token, so the owner's object cannot keep it out.
struct Fork: Equatable, Sendable {
    static let alarm =
        "a copy of this cluster has written to the destination too, so the backups have stopped: stop the copy, and"
        + " schedule another folder or prefix"

    /// The last round before the director found the other cluster's; later objects may be of either cluster.
    let lastRound: Stamp

    /// It sorts after all rounds, so a listing of the newest rounds includes it.
    var name: String { "\(ArchiveFormat.forksPrefix)\(lastRound)" }

    /// The message for an operator who reads the destination.
    var problem: String {
        "a copy of the cluster has written here too, so no time after \(backupTimeText(lastRound.timeMs)) can be restored"
    }
}

extension Fork {
    init?(name: String) {
        let numbers = name.dropFirst(ArchiveFormat.forksPrefix.count).split(separator: "-")
        guard numbers.count == 2, let stamp = Stamp(term: numbers[0], timeMs: numbers[1]) else { return nil }
        self.init(lastRound: stamp)
        guard self.name == name else { return nil }
    }

    /// The earliest fork, because both clusters may have recorded one.
    static func read(from store: any ObjectStore) async throws -> Fork? {
        try await store.listAll(prefix: ArchiveFormat.forksPrefix).compactMap { Fork(name: $0.name) }.first
    }
}
