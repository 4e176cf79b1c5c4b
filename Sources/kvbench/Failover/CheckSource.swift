/// Reads back every key that the probes wrote, or deletes the keys instead if `removes` is set.
///
/// Failed requests are retried until the deadline.
final class CheckSource: RequestSource {
    /// Each key's value; nil if the key is absent.
    private(set) var values: [Int64?]
    private var answered: [Bool]
    private var open: [Int]
    private let name: String
    private let removes: Bool
    private let deadline: UInt64

    /// Checks `count` keys with the prefix `name`, and gives up at `deadline`.
    init(name: String, count: Int, removes: Bool, deadline: UInt64) {
        self.name = name
        self.removes = removes
        self.deadline = deadline
        values = Array(repeating: nil, count: count)
        answered = Array(repeating: false, count: count)
        open = Array((0..<count).reversed())
    }

    /// The number of keys for which no answer has arrived.
    var unansweredCount: Int { answered.count { !$0 } }

    func isAnswered(_ number: Int) -> Bool { answered[number] }

    func nextDue(_ now: UInt64) -> UInt64? { open.isEmpty || now > deadline ? nil : now }

    func issue(into queue: ByteQueue, due: UInt64) -> UInt64 {
        let number = open.popLast() ?? 0
        Array("\(name)\(number)".utf8).withUnsafeBytes {
            if removes { queue.appendDelete($0) } else { queue.appendGet($0) }
        }
        return UInt64(number)
    }

    func completed(_ request: IssuedRequest, _ reply: ScannedReply, now: UInt64) {
        let number = Int(request.tag)
        switch reply.kind {
        case .null, .integer: answered[number] = true
        case .bulk:
            values[number] = Int64(String(decoding: reply.body, as: UTF8.self)) ?? -1
            answered[number] = true
        default: open.append(number)
        }
    }

    func failed(_ request: IssuedRequest, _ failure: RequestFailure, now: UInt64) { open.append(Int(request.tag)) }
}
