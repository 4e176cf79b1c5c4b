import KVAccess
import KVBase
import KVListening
import KVRequests
import NIOCore

/// Reads the pages of one KEYS command.
///
/// SENDABLE: each page's completion requests the next page, so only one thread uses the object at a time.
final class KeysCollector: @unchecked Sendable {
    private let session: RedisSession
    private let sequence: UInt64
    private let pattern: GlobPattern
    private let request: ScanRequest
    private let database: Database
    private var found: [[UInt8]] = []
    private var bytes = 0

    init(session: RedisSession, sequence: UInt64, pattern: GlobPattern, request: ScanRequest, database: Database) {
        self.session = session
        self.sequence = sequence
        self.pattern = pattern
        self.request = request
        self.database = database
    }

    func readPage(from start: [UInt8]) {
        var request = request
        request.start = start
        session.service.scan(request, in: database) { self.take($0, start: start) }
    }

    private func take(_ result: Result<ScanPage, ServiceError>, start: [UInt8]) {
        let settings = session.shared.settings
        switch result {
        case .failure(let error):
            session.replies.fail(sequence, error)
        case .success(let page):
            for row in page.rows where pattern.matches(row.key) {
                found.append(row.key)
                bytes += row.key.count
            }
            guard found.count <= settings.keysMax, bytes <= settings.outputBytesMax / 2 else {
                session.replies.finish(sequence, .failed) { output, _ in
                    output.writeError("ERR KEYS matched more than \(settings.keysMax) keys or too many bytes: use SCAN")
                }
                return
            }
            if page.hasMore {
                // Request the next page from a new event-loop task. Otherwise, if the service answers synchronously,
                // the stack would grow with each page.
                let next = page.rows.last.map { $0.key + [0] } ?? start
                session.loop.eventLoop.executeFairly {
                    // Stop if the client has disconnected.
                    guard !self.session.isClosed else { return }
                    self.readPage(from: next)
                }
            } else {
                let keys = found
                session.replies.finish(sequence) { output, _ in
                    output.writeArrayHead(keys.count)
                    for key in keys { key.withUnsafeBytes { output.writeBulk($0) } }
                }
            }
        }
    }
}
