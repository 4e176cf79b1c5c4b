import Glibc
import KVRequests

extension Limit {
    /// The condition that must hold if a node refuses a request because of a limit.
    enum Evidence {
        /// This measure of the request exceeds the limit.
        case request((Exchange) -> Int)
        /// The data that the request uses in the model exceeds the limit, if each byte costs `factor` bytes.
        case data(factor: Int)
        /// The clients have enough requests in flight to fill the queue.
        case requestsInFlight
        case bytesInFlight
        /// The request has been under way for at least the limit.
        case milliseconds
        /// A node has exceeded the limit since the first attempt; the request shares this limit with others.
        case sharedExcess
    }

    /// Parts of the errors that the limit may cause, and their evidence; nil if it must never cause a refusal.
    var refusal: (texts: [String], evidence: Evidence)? {
        switch self {
        case .keyBytes: (["limits.key_bytes"], .request { $0.longestWord(where: { $0.hasPrefix("{") }) })
        case .stringBytes: (["limits.value_bytes allows"], .data(factor: 1))
        case .elementBytes: (["an argument of"], .request { $0.longestWord { _ in true } })
        case .messageBytes: (["the message has"], .request { $0.longestWord(where: { $0.hasPrefix("p") }) })
        case .commandArguments: ([" arguments; "], .request { $0.sent.map(\.words.count).max() ?? 0 })
        case .commandBytes: (["the command exceeds the limit"], .request { $0.sent.map(\.bytes).max() ?? 0 })
        case .argumentBytes: (["the command is over", "with its arguments is over"], .request { $0.chargedBytes })
        case .queuedCommandBytes: (["the transaction is over", "wait behind this one"], .bytesInFlight)
        case .watchedKeys: (["limits.watched_keys"], .request { $0.watchedCount })
        case .blockingKeys: (["a blocking command may have"], .request { $0.request.commands.flatMap(\.keys).count })
        case .scriptKeys: (["a script may name"], .request { $0.keyCount })
        case .atomicBytes: (["handles more data than"], .data(factor: 8))
        case .atomicReadBytes: (["the commands read over"], .data(factor: 40))
        case .workingBytes: (["more memory than memory.limit"], .data(factor: 16))
        case .scriptReplyBytes: (["a reply in the script"], .data(factor: 1))
        case .collectionReplyBytes:
            (["command's reply would be", "reply of over 16 MiB", "reply of a blocking command"], .data(factor: 1))
        case .transactionReplyBytes: (["the transaction's replies"], .data(factor: 1))
        case .commandReadBytes: (["would read more than"], .data(factor: 40))
        case .commandHeldBytes: (["would need more memory"], .data(factor: 8))
        case .entryRowBytes: (["one log entry rewrites"], .sharedExcess)
        case .entryPageBytes: (["one log entry rewrites", "would rewrite more than"], .sharedExcess)
        case .sessionResults: (["is no longer kept"], .sharedExcess)
        case .sessionResultBytes: (["is no longer kept", "too long to be kept"], .sharedExcess)
        case .uploadMilliseconds: (["flushed or expired before"], .milliseconds)
        case .executorJobs: (["scripts are already waiting"], .requestsInFlight)
        case .executorBytes: (["scripts are already waiting"], .bytesInFlight)
        case .coordinatorJobs: (["across groups are already waiting"], .requestsInFlight)
        case .coordinatorBytes: (["across groups are already waiting"], .bytesInFlight)
        case .lockWaiters: (["already wait for transactions"], .requestsInFlight)
        case .lockWaiterBytes: (["already wait for transactions"], .bytesInFlight)
        case .waitingReads: (["reads are already waiting"], .requestsInFlight)
        case .waitingScans: (["scans are already waiting"], .requestsInFlight)
        case .uncommittedBytes: (["waiting to be committed", "too many uncommitted"], .bytesInFlight)
        case .parkedRequests:
            (
                [
                    "waiting for a leader", "for earlier writes",
                    "is moving to another group",
                ], .requestsInFlight
            )
        case .forwardedRequests: (["already waiting for node"], .requestsInFlight)
        case .answerShareBytes: (["too many long replies are open"], .sharedExcess)
        default: nil
        }
    }

    private static let refusalTexts = allCases.flatMap { limit in (limit.refusal?.texts ?? []).map { (limit, $0) } }

    /// The limits that an error may be about.
    static func named(by line: String) -> [Limit] { refusalTexts.filter { line.includes($0.1) }.map(\.0) }
}

extension Exchange {
    /// The request's size, with the overhead that a node may charge for each word.
    var chargedBytes: Int { sent.reduce(0) { $0 + $1.bytes + 64 * $1.words.count } }

    fileprivate var keyCount: Int { Set(request.commands.flatMap(\.keys)).count }

    fileprivate func longestWord(where isWanted: (String) -> Bool) -> Int {
        sent.flatMap(\.words).filter(isWanted).map { ShortForm.bytes(of: $0).count }.max() ?? 0
    }
}

extension String {
    /// Like `contains`, which is too slow for trying every text on every error.
    fileprivate func includes(_ part: String) -> Bool { strstr(self, part) != nil }
}
