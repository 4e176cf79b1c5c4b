import KVObjectStore
import KVRequests
import KVService
import Logging
import Synchronization

/// Directs the backups to one destination while this node leads group 0 in one term.
///
/// Its three activities run concurrently, so the log is shipped while a large backup is written. A deposed director may
/// still write for a while. That does no harm, because objects are immutable, and valid whichever director wrote them.
final class Director: Sendable {
    /// How often an idle activity looks for work.
    static let tick = Duration.milliseconds(250)

    let host: ArchiveHost
    let term: UInt64
    let claim: Claim
    let ledger: Mutex<Ledger>
    private let access: StoreAccess

    init(_ host: ArchiveHost, _ record: ScheduleRecord, term: UInt64, inheriting report: DirectorReport?) {
        (self.host, self.term, claim, access) = (host, term, record.claim, StoreAccess(host))
        ledger = Mutex(Ledger(record, term: term, inheriting: report))
    }

    /// Runs until the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask {
                var shipper = LogShipper(self)
                while !Task.isCancelled { await shipper.wait(after: await shipper.shipRound()) }
            }
            tasks.addTask {
                var keeper = BackupKeeper(self)
                repeat { await keeper.step() } while await self.host.pause(Self.tick)
            }
            tasks.addTask {
                var scrubber = Scrubber(self)
                while await self.host.pause(await scrubber.step()) {}
            }
        }
    }

    /// The destination, if it still belongs to this cluster.
    func store() async throws -> any ObjectStore {
        do { return try await access.store(for: claim) } catch {
            // The cause may be a mount or a file on this host alone, so the message names the node.
            throw JobFailure(node: await host.status().node, cause: ServiceError(.conflict, error.text))
        }
    }

    /// Confirms with a majority that this node still leads; its copy of group 0 is then up to date.
    ///
    /// - Returns: the current users and settings.
    @discardableResult
    func confirm() async throws -> [UInt8] {
        let state = try await answer { host.backups.readClusterState(isStale: false, completion: $0) }
        guard await host.status().directingTerm == term else { throw CancellationError() }
        return state
    }

    func picture() async throws -> ClusterPicture {
        let map = try await answer(host.shards)
        return ClusterPicture(await host.status(), map)
    }

    /// Runs a job on a node; if the job fails, the error names the node.
    func order<Answer: Document>(_ job: ArchiveJob, on node: String) async throws -> Answer {
        do { return try await host.call(job, on: node) } catch let error as ServiceError {
            throw JobFailure(node: node, cause: error)
        }
    }

    /// Records the outcome of an activity's step, and logs when the activity starts or stops failing.
    func note(_ activity: DirectorReport.Activity, _ error: (any Error)?) {
        guard !Task.isCancelled, !(error is CancellationError) else { return }
        let nowMs = host.clock.wallMilliseconds
        guard ledger.withLock({ $0.note(activity, failure: error?.text, nowMs: nowMs) }) else { return }
        let step = Logger.MetadataValue.string(activity.rawValue)
        if let error {
            host.log.warning(
                "a step of the scheduled backups fails",
                metadata: ["step": step, "error": "\(error.text)"]
            )
        } else {
            host.log.notice("a step of the scheduled backups works again", metadata: ["step": step])
        }
    }
}

/// A node did not do a job, or its answer was lost.
struct JobFailure: Error, CustomStringConvertible {
    let node: String
    let cause: ServiceError

    var description: String { "node \(node): \(cause.message)" }
}
