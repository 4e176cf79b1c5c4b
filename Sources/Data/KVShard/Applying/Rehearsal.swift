package import KVBase
import KVRequests
import KVStorage

/// Runs one committed write on an overlay and drops the result, so that the caches get the rows that it needs.
///
/// Only running a command on a collection tells which pages it reads. The group must not write to the shard meanwhile.
package struct Rehearsal<Store: RowStore>: Sendable {
    /// Longer requests, and those that read more, would cost too much to run twice.
    private static var requestBytesMax: Int { 32 << 10 }
    private static var workBytesMax: Int { 256 << 10 }

    private let seed: ShardStateMachine<Store>.Seed
    private let stamp: EntryStamp
    private let request: [UInt8]

    /// The rehearsals for those writes of an entry that read their keys.
    package static func all(of entry: Entry, in applier: EntryApplier<Store>) -> [Rehearsal] {
        guard entry.kind == .commands else { return [] }
        let stamp = EntryStamp(index: entry.index, term: entry.term, time: entry.time)
        var (rehearsals, lastKey) = ([Rehearsal](), [UInt8]?.none)
        entry.payload.forEachCommand { command, bytes in
            guard let machine = applier[command.shard], machine.mark.appliedIndex < entry.index,
                machine.serves(command.epoch), let (request, bytes) = write(in: bytes)
            else { return }
            // The next write to the same string needs the same row.
            if request.operation != .collectionWrite, lastKey?.elementsEqual(request.key) == true { return }
            lastKey = Array(request.key)
            var seed = machine.seed
            seed.sessionActivity = nil
            rehearsals.append(Rehearsal(seed: seed, stamp: stamp, request: Array(bytes)))
        }
        return rehearsals
    }

    /// Returns the request without its session or token, if it is a write that is worth rehearsing.
    private static func write(in bytes: UnsafeRawBufferPointer) -> (Request, UnsafeRawBufferPointer)? {
        guard bytes.count <= requestBytesMax, let request = try? Request(bytes, from: .logged) else { return nil }
        switch request.body {
        case .inSession(_, let inner), .once(_, _, let inner), .claim(_, let inner): return write(in: inner)
        default: break
        }
        switch request.operation {
        case .collectionWrite, .transaction: return (request, bytes)
        case .put, .delete, .expire, .increment, .append, .setRange, .addDecimal, .sweep:
            return request.operation.isCompound || Decision.readsRow(request) ? (request, bytes) : nil
        default: return nil
        }
    }

    /// Runs the write; call it on a worker.
    ///
    /// Errors are dropped too, because applying the entry reports them.
    package func run() {
        request.withUnsafeBytes { bytes in
            guard let request = try? Request(bytes, from: .logged) else { return }
            let overlay = ShardStateMachine(overlaying: seed)
            guard request.operation == .collectionWrite || request.operation == .transaction else {
                let wantsValue =
                    request.operation != .put && request.operation != .delete && request.operation != .sweep
                _ = try? overlay.reader.withRow(request.key, wantsValue: wantsValue, false) { _, _ in }
                return
            }
            overlay.beginTrials(stamp)
            _ = try? overlay.trial(request, workEnd: Self.workBytesMax) { _ in }
        }
    }
}
