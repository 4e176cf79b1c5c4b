import KVBase
import KVController
import KVShard

/// Fuzzes the decoders of the change history: its rows, `HistoryOrder`, and the stored retention setting.
enum HistoryTargets {
    static let all = [FuzzTarget(name: "history", seeds: seeds, run: read)]

    /// Every decoder gets every input.
    private static func read(_ bytes: UnsafeRawBufferPointer) {
        for last: UInt64 in [300, .max] {
            guard var row = try? HistoryRow(lastRevision: last, bytes) else { continue }
            while let change = try? row.next() {
                require((1...last).contains(change.revision), "a change lies outside its row")
                consume(change.databases)
            }
        }
        if let order = try? HistoryOrder(bytes) {
            require(
                order.encoded.withUnsafeBytes { try? HistoryOrder($0) } == order,
                "an order changes when it is logged"
            )
        }
        var state = ControllerState()
        consume(try? state.takeRetention(bytes))
    }

    private static func seeds() -> [[UInt8]] {
        let actions: [HistoryOrder.Action] = [.stop, .keep, .trim(through: 300, trimmedBytes: 4_000, oldestTime: 5)]
        let row: [UInt8] = [9, 0, 3, 0x10, 1, 1, 0x6b, 3, 2, 0, 5, 3, 2, 0xff, 0xff]
        return [row, [1, 7, 100, 100]] + actions.map { HistoryOrder($0, generation: 7).encoded }
    }
}
