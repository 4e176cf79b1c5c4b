import KVRequests
import KVShard

/// Decides which batches of plain writes run in the leader executor's rounds.
///
/// A write that is logged on its own makes the next program wait for a commit, but a write in a round costs more
/// processor time. Each program therefore earns the credit for a few writes.
struct PlainWriteCredit {
    private static let writesPerProgram = 16
    private static let writesMax = 256
    private static let batchBytesMax = 64 << 10

    private var count = 0

    mutating func earn(programs: Int) { count = min(Self.writesMax, count + programs * Self.writesPerProgram) }

    mutating func spend(on batch: Proposals.Filling) { count -= batch.items.count }

    func covers(_ batch: Proposals.Filling) -> Bool {
        guard batch.items.count <= count, batch.bytes <= Self.batchBytesMax,
            batch.items.allSatisfy({ $0.operation.mayBeInTransaction && $0.operation.mayBeOnce })
        else { return false }
        var hasUpload = false
        batch.entry.payload.forEachCommand { if RequestFlags(rawValue: $1[1]).contains(.uploaded) { hasUpload = true } }
        return !hasUpload
    }
}
