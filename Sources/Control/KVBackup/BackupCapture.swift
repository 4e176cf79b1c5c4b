package import KVAdminModel
import KVBase
import KVEnvironment

/// The snapshots that nodes hold for one attempt at a backup, whether it is scheduled or made by kvctl.
///
/// `BackupSources` chooses the nodes. The caller stores the files, and decides when to try again.
package struct BackupCapture: Sendable {
    /// The nodes that took a snapshot, ordered by name.
    package private(set) var parts: [(node: String, held: HeldSnapshot)] = []
    /// The other nodes, in the same order.
    package private(set) var failures: [(node: String, error: any Error)] = []

    package var snapshots: [HeldSnapshot] { parts.map(\.held) }

    /// Names the slots that no snapshot has; nil if the backup would be complete.
    package var missing: String? { ShardCoverage(snapshots).missing }

    /// Asks the chosen nodes in parallel, passes their answers to `save`, and then releases the snapshots.
    ///
    /// It waits for every answer, so that one node's failure leaves no snapshot behind on another. If a release fails,
    /// the node deletes its snapshot after ten minutes.
    package static func run<Saved>(
        on chosen: [String: [UInt32]],
        take: @escaping @Sendable (_ node: String, _ groups: [UInt32]) async throws -> HeldSnapshot,
        release: (_ node: String, HeldSnapshot) async throws -> Void,
        save: (BackupCapture) async throws -> Saved
    ) async throws -> Saved {
        let sources = chosen.ordered { $0.key < $1.key }
        let answers = try await sources.map(inParallel: .max) { node, groups -> Result<HeldSnapshot, any Error> in
            do { return .success(try await take(node, groups)) } catch { return .failure(error) }
        }
        var capture = BackupCapture()
        for (source, answer) in zip(sources, answers) {
            switch answer {
            case .success(let held): capture.parts.append((source.key, held))
            case .failure(let error): capture.failures.append((source.key, error))
            }
        }
        let outcome: Result<Saved, any Error>
        do { outcome = .success(try await save(capture)) } catch { outcome = .failure(error) }
        for (node, held) in capture.parts { try? await release(node, held) }
        return try outcome.get()
    }
}
