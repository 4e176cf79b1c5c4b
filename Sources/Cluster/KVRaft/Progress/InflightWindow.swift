import DequeModule
import KVBase

/// The unacknowledged appends to one follower, limited in number and in bytes.
///
/// One message may exceed the byte limit; otherwise an entry above the limit could never be sent.
struct InflightWindow: Sendable {
    private struct Sent {
        let last: LogIndex
        let bytes: Int
    }

    let countMax: Int
    let bytesMax: Int
    private var sent: Deque<Sent> = []
    private(set) var bytes = 0

    init(countMax: Int, bytesMax: Int) {
        precondition(countMax > 0 && bytesMax > 0, "a window of \(countMax) messages, \(bytesMax) bytes")
        self.countMax = countMax
        self.bytesMax = bytesMax
    }

    var count: Int { sent.count }

    var isFull: Bool { sent.count >= countMax || bytes >= bytesMax }

    /// Notes an append whose last entry is at `last`.
    mutating func add(last: LogIndex, bytes size: Int) {
        precondition(!isFull, "an append past a full window of \(countMax) messages, \(bytesMax) bytes")
        sent.append(Sent(last: last, bytes: size))
        bytes += size
    }

    /// Removes the appends that an acknowledgement through `index` covers.
    mutating func free(through index: LogIndex) {
        while let first = sent.first, first.last <= index {
            bytes -= first.bytes
            sent.removeFirst()
        }
    }

    mutating func removeAll() {
        sent.removeAll(keepingCapacity: true)
        bytes = 0
    }
}
