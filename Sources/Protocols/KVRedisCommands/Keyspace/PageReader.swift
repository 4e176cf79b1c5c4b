import KVAccess
import KVBase
import KVListening
import KVRequests
import NIOCore

/// Reads the pages of a scan one after another, for a command that sends a single reply; an error fails the command.
///
/// SENDABLE: each page's completion requests the next page, so only one thread uses the object at a time.
final class PageReader: @unchecked Sendable {
    private let session: RedisSession
    private let sequence: UInt64
    private let database: Database
    private let take: (ScanPage) -> Bool

    /// Creates a reader whose `take` closure either finishes the command, or returns true to get the next page.
    init(_ session: RedisSession, _ sequence: UInt64, in database: Database, take: @escaping (ScanPage) -> Bool) {
        self.session = session
        self.sequence = sequence
        self.database = database
        self.take = take
    }

    func read(_ request: ScanRequest) {
        session.service.scan(request, in: database) { [self] result in
            guard let page = session.replies.value(of: result, orFail: sequence), take(page) else { return }
            var next = request
            if let last = page.rows.last { next.start = last.key + [0] }
            // Request the next page from a new event-loop task. Otherwise, if the service answers synchronously,
            // the stack would grow with each page.
            session.loop.eventLoop.executeFairly { [self, next] in
                // Stop if the client has disconnected.
                guard !session.isClosed else { return }
                read(next)
            }
        }
    }
}
