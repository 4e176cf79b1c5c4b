import KVBase
import KVRequests

/// The slots of a connection's unanswered writes that may meet a limit while they are applied, such as a COPY.
///
/// A logged write cannot be stopped, so a later write to such a slot waits, or joins a sequence with the earlier one.
struct UncertainWrites {
    /// The sequence number of each slot's last such write.
    private var numbers: [Slot: UInt64] = [:]
    /// All of them are answered once the commands before this number are; 0 if there are none.
    private var end: UInt64 = 0

    @inline(__always)
    var isEmpty: Bool { end == 0 }

    /// The most bytes of pages that a write reads or changes for each of its arguments.
    private static var pageBytesPerArgument: Int { 8_192 }

    /// Whether the batch's last write is uncertain; the batch is `inout`, so that the compiler need not copy it.
    @inline(never)
    static func hasLast(of batch: inout RequestBatch) -> Bool {
        guard let item = batch.items.last else { return false }
        if item.operation == .collectionWrite || item.operation == .inSession {
            let countMax = min(Limit.entryPageBytes.value, Limit.commandReadBytes.value) / pageBytesPerArgument
            if item.length > countMax, batch.withRequest(item, argumentCount) > countMax { return true }
        }
        return batch.lastMayMeetLimit
    }

    private static func argumentCount(ofCollectionWrite bytes: UnsafeRawBufferPointer) -> Int {
        switch try? Request(bytes, from: .logged).body {
        case .inSession(_, let inner): argumentCount(ofCollectionWrite: inner)
        case .collection(let write): write.arguments.count
        default: 0
        }
    }

    mutating func add(_ items: some Sequence<RequestBatch.Item>, numbered number: UInt64) {
        for item in items { numbers[item.slot] = number }
        end = number + 1
    }

    /// Whether an earlier write to one of these slots is unanswered; `head` is the first unanswered command.
    func precede(_ items: some Sequence<RequestBatch.Item>, numbered number: UInt64, head: UInt64) -> Bool {
        !isEmpty && items.contains { numbers[$0.slot].map { head <= $0 && $0 < number } == true }
    }

    mutating func forget(before head: UInt64) {
        guard !isEmpty, end <= head else { return }
        numbers.removeAll(keepingCapacity: numbers.capacity <= 64)
        end = 0
    }
}
