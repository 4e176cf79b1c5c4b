import KVBase
import KVService

/// Answers of programs that are too long for one message; the client's node fetches them with `readOn`.
///
/// As in `LongReplies`, a part's number works once.
struct LongAnswers {
    /// The longest answer that is sent whole: a reply of the greatest value's size, and the keys that a script has read.
    static let wholeBytesMax = Limits.valueBytesMax + 512 << 10
    private static let partBytes = 1 << 20
    /// A node of an earlier version passes this on to its client, instead of fetching the answer.
    private static let notice =
        "-ERR the script took effect, but its reply is too long for this node; upgrade the node\r\n"

    /// Oldest first.
    private var open: [(number: Int64, rest: ArraySlice<UInt8>, until: UInt64)] = []

    /// Keeps an answer, and returns the reply that announces it; older answers give way above `bytesMax`.
    mutating func keep(_ answer: [UInt8], random: UInt64, bytesMax: Int, now: UInt64) -> OwnedReply {
        while !open.isEmpty, open.reduce(answer.count, { $0 + $1.rest.endIndex }) > bytesMax { open.removeFirst() }
        let number = Int64(random >> 2 | 1)
        open.append((number, answer[...], now + LongReplies.idleNanosecondsMax))
        var reply = OwnedReply(.done)
        (reply.integer, reply.version, reply.value) = (number, UInt64(answer.count), Array(Self.notice.utf8))
        return reply
    }

    /// The part with this number; its `integer` is the number of the next one, or 0.
    mutating func take(_ number: Int64) -> OwnedReply? {
        guard let index = open.firstIndex(where: { $0.number == number }) else { return nil }
        var reply = OwnedReply(.done)
        reply.value = Array(open[index].rest.prefix(Self.partBytes))
        (open[index].number, open[index].rest) = (number + 1, open[index].rest.dropFirst(Self.partBytes))
        if open[index].rest.isEmpty { open.remove(at: index) } else { reply.integer = number + 1 }
        return reply
    }

    mutating func expire(at now: UInt64) {
        while let first = open.first, first.until <= now { open.removeFirst() }
    }
}
