import HTTPTypes
import Hummingbird
import KVJSON
import KVRequests
import KVService
import NIOCore
import Synchronization

/// Sends pages of changes as server-sent events, until a disconnect, a shutdown or an error.
///
/// Only the `progress` event at the end of a page has an id. A client that got part of a page therefore resumes before
/// that page.
struct EventStream: Sendable {
    /// How long a browser waits before it reconnects.
    private static let retryMilliseconds = 1_000
    private static let stopped = ServiceError(
        .unavailable,
        "the node is stopping, or the client has closed its side; resume from the last position at any node"
    )

    private let follower: ChangeFollower
    private let start: ChangeQuery.Start
    private let first: OwnedOnce<Result<ChangePage, ChangeFailure>>
    /// Nil in tests without a socket.
    private let connection: ChangeConnection?
    private let requestID: String
    private let metrics: HTTPMetrics

    init(
        _ follower: ChangeFollower,
        from start: ChangeQuery.Start,
        first: Result<ChangePage, ChangeFailure>,
        connection: ChangeConnection?,
        requestID: String,
        metrics: HTTPMetrics
    ) {
        (self.follower, self.start, self.first) = (follower, start, OwnedOnce(first))
        (self.connection, self.requestID, self.metrics) = (connection, requestID, metrics)
    }

    var response: Response {
        // `x-accel-buffering` keeps nginx from buffering the events.
        let headers: HTTPFields = [
            .contentType: eventStreamType, .connection: "close", .field("x-accel-buffering"): "no",
        ]
        return Response(status: .ok, headers: headers, body: ResponseBody { try await run(&$0) })
    }

    private func run(_ writer: inout any ResponseBodyWriter) async throws {
        connection?.serve(follower, isStream: true)
        try await writer.write(opening)
        do {
            while true {
                try await writer.write(Self.events(of: try await nextPage()))
                await connection?.waitUntilWritable()
                if follower.isStopped { throw ChangeFailure(Self.stopped) }
            }
        } catch let error as ChangeFailure {
            let failure = HTTPFailure(error)
            if !follower.isStopped { metrics.reject(failure.code) }
            let name = error.error.code == .compacted ? "compacted" : "failure"
            let text = "event: \(name)\ndata: \(failure.json(requestID: requestID))\n\n"
            try await writer.write(ByteBuffer(string: text))
        }
        try await writer.finish(nil)
    }

    private func nextPage() async throws(ChangeFailure) -> ChangePage {
        if let first = first.take() { try first.get() } else { try await follower.next() }
    }

    /// The first event of the stream.
    ///
    /// It repeats the client's position, because a browser may otherwise clear its last event id.
    private var opening: ByteBuffer {
        let id = if case .after(let position) = start { "id: \(position.text)\n" } else { "" }
        return ByteBuffer(string: "retry: \(Self.retryMilliseconds)\n\(id)\n")
    }

    static func events(of page: ChangePage) -> ByteBuffer {
        defer { page.charge?.end() }
        var buffer = ByteBuffer()
        // Keys and values are sent twice: in base64, and as text.
        buffer.reserveCapacity(page.events.reduce(512) { $0 + 96 + $1.pageBytes * 7 / 3 })
        var json = JSONText()
        func write(_ head: StaticString, _ fields: (inout JSONText) -> Void) {
            json.removeAll()
            json.object(fields)
            buffer.writeStaticString(head)
            buffer.writeBytes(json.utf8)
            buffer.writeStaticString("\n\n")
        }
        for event in page.events { write("event: change\ndata: ", event.writeFields) }
        let position = page.position.text
        buffer.writeString("id: \(position)\n")
        write("event: progress\ndata: ") { page.writeProgress(position, to: &$0) }
        return buffer
    }
}

/// Holds a value until it is taken, so that a long-lived stream does not keep its first page in memory.
private final class OwnedOnce<Value: Sendable>: Sendable {
    private let value: Mutex<Value?>

    init(_ value: Value) { self.value = Mutex(value) }

    func take() -> Value? { value.withLock { $0.take() } }
}
