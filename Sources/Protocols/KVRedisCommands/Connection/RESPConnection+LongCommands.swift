import KVBase
import KVRequests

// A command that is too long for one log entry runs in the leader's lane, which logs it in parts.

extension RESPConnection {
    /// The most requests of one command, because a tag has 20 bits for them.
    private static let partsMax = 1 << 20

    /// Throws unless each key can get a reply of its own.
    func requireTags(for keyCount: Int) throws(RESPError) {
        guard keyCount > Self.partsMax else { return }
        throw .line("ERR a command may read at most \(Self.partsMax) keys; read fewer at a time")
    }

    /// Sends the batch's last request to the lane if it is too long, and returns whether it was.
    ///
    /// Inside a transaction or a script, the length of the whole decides instead.
    @discardableResult
    func sendLastIfLong() -> Bool {
        guard capture == nil, batch.outgrowsTransaction(from: batch.items.count - 1) else { return false }
        batch.makeLastSpanSlots()
        batch.requireForLast(FeatureLevel.largeWrites)
        sendLastAlone()
        return true
    }

    /// Adds the joined writes of MSET or DEL; if they are too long to be joined, they become a transaction.
    func addJoinedWrites(of arguments: Arguments, _ add: () -> Void) throws(RESPError) {
        let bytes = arguments.ranges.reduce(0) { $0 + $1.count }
        // No request adds this much to its key and value, so short commands need no trial.
        guard capture == nil, bytes + 128 * arguments.count > Limits.batchBytesMax else { return add() }
        let (first, whole) = (batch.items.count, Capture())
        whole.isSingle = true
        capture = whole
        add()
        capture = nil
        let isLong = batch.outgrowsJoining(from: first)
        if isLong, bytes <= shared.settings.argumentBytesMax {
            return try submit(whole, from: first, in: nil, mayBeView: false)
        }
        batch.removeItems(from: first)
        guard !isLong else { throw .overAtomicBytes("the command", shared.settings.argumentBytesMax) }
        add()
    }
}
