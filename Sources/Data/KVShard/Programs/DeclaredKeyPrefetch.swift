import KVBase
package import KVRequests
import KVStorage

/// Loads the declared keys of the coming scripts into the CPU cache, so that their cache misses overlap.
package struct DeclaredKeyPrefetch<Store: RowStore> {
    /// The number of a script's keys to load; a script that declares many keys rarely reads them all.
    private static var keysMax: Int { 4 }
    private static var batchJobs: Int { ReadPrefetch.readsMax / keysMax }

    private let trial: GroupTrial<Store>
    private let runner: (any ProgramRunner)?
    private var reads = ReadPrefetch()

    package init(_ trial: GroupTrial<Store>, _ runner: (any ProgramRunner)?) {
        (self.trial, self.runner) = (trial, runner)
    }

    /// Call this before each of `count` jobs; `lend` passes the request at a position to its second argument.
    package mutating func prepare(_ position: Int, of count: Int, lend: (Int, (UnsafeRawBufferPointer) -> Void) -> Void)
    {
        // The coordinator's rows are in no memtable, and the misses of one or two jobs hardly overlap.
        guard position.isMultiple(of: Self.batchJobs), count - position > 2, trial.pass == nil else { return }
        for coming in position..<min(count, position + Self.batchJobs) { lend(coming) { announceKeys(of: $0) } }
        reads.run()
    }

    private mutating func announceKeys(of request: UnsafeRawBufferPointer) {
        guard request.first == Operation.program.rawValue, let runner,
            case .program(let code) = try? Request(request, from: .logged).body
        else { return }
        for key in runner.declaredKeys(of: code).prefix(Self.keysMax) {
            key.withUnsafeBytes { key in
                guard let store = trial.store(of: key) else { return }
                TabletRows.withRowKey(of: key) { store.announceReadOnWorker($0, to: &reads) }
            }
        }
    }
}
