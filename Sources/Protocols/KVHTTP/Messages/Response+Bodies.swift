package import HTTPTypes
package import Hummingbird
package import KVJSON
package import NIOCore

/// The media type of server-sent events.
let eventStreamType = "text/event-stream"

extension HTTPResponse {
    /// No response may be cached, because any write can invalidate a value or a 404.
    static let cacheControl = "no-store"
}

extension Response {
    package init(_ status: HTTPResponse.Status, _ contentType: String, _ bytes: ByteBuffer) {
        self.init(status: status, headers: [.contentType: contentType], body: ResponseBody(byteBuffer: bytes))
    }

    package init(_ failure: HTTPFailure, requestID: String) {
        self.init(failure.status, "application/json", ByteBuffer(string: failure.json(requestID: requestID) + "\n"))
        for (name, value) in failure.headers { headers[name] = value }
        // `LingeringClose` closes the connection after this response.
        if failure.closesConnection { headers[.connection] = "close" }
    }

    /// Responds with a JSON object.
    package static func json(_ status: HTTPResponse.Status = .ok, _ fields: (inout JSONText) -> Void) -> Response {
        var document = JSONText()
        document.object(fields)
        return json(status, document: document)
    }

    /// Responds with a struct of KVAdminModel.
    package static func json(_ status: HTTPResponse.Status = .ok, report: any Encodable) -> Response {
        var document = JSONText()
        document.write(report: report)
        return json(status, document: document)
    }

    private static func json(_ status: HTTPResponse.Status, document: JSONText) -> Response {
        // The document may be large, so its bytes are copied only once.
        var bytes = ByteBufferAllocator().buffer(capacity: document.utf8.count + 1)
        bytes.writeBytes(document.utf8)
        bytes.writeStaticString("\n")
        return Response(status, "application/json", bytes)
    }

    static func text(_ text: String, contentType: String = "text/plain; charset=utf-8") -> Response {
        Response(.ok, contentType, ByteBuffer(string: text))
    }

    /// The response to a HEAD request.
    package var withoutBody: Response { Response(status: status, headers: headers) }
}

extension HTTPField.Name {
    /// `X-Request-Id`, which clients and proxies send to find a request in logs.
    static let requestID = field("x-request-id")

    /// Creates a header name from a constant that must be valid.
    package static func field(_ name: String) -> HTTPField.Name {
        guard let name = HTTPField.Name(name) else { preconditionFailure("'\(name)' is not a valid header name") }
        return name
    }
}
