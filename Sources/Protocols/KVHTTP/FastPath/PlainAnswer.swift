import HTTPTypes
import KVBase
import KVJSON
import KVListening
import KVRequests
import NIOCore

/// The encoded response to a `PlainRequest`.
///
/// It must match the response that `Responder` would produce for the same request.
struct PlainAnswer {
    private static let headBytes = 352

    let status: HTTPResponse.Status
    private(set) var bytes: ByteBuffer

    /// Encodes the service's reply to `request`.
    init(_ reply: borrowing Reply, to request: PlainRequest, _ server: HTTPServerContext, requestID: String) {
        switch (request.operation, reply.outcome) {
        case (_, .failed):
            let error = reply.error ?? ServiceError(.internalError, "a request failed without a reason")
            self.init(HTTPFailure(error), server, requestID)
        case (.get, .found):
            let value = reply.value ?? UnsafeRawBufferPointer(start: nil, count: 0)
            self.init(.ok, "application/octet-stream", reply.version, bodyBytes: value.count)
            if reply.expiresAt != 0 { add(.expiresAt, String(reply.expiresAt)) }
            end(server, requestID, bodyBytes: value.count)
            bytes.writeBytes(value)
        case (.get, _): self.init(.noSuchKey, server, requestID)
        case (.put, _):
            var json = JSONText()
            json.object { $0.receipt(reply.version, expiresAt: reply.expiresAt) }
            self.init(.ok, "application/json", reply.version, bodyBytes: json.text.utf8.count + 1)
            end(server, requestID, text: json.text)
        case (.delete, _):
            self.init(.noContent, nil, nil, bodyBytes: 0)
            end(server, requestID, bodyBytes: nil)
        }
    }

    private init(_ status: HTTPResponse.Status, _ contentType: String?, _ version: UInt64?, bodyBytes: Int) {
        self.status = status
        bytes = ByteBufferAllocator().buffer(capacity: Self.headBytes + bodyBytes)
        if status == .ok {
            bytes.writeStaticString("HTTP/1.1 200 OK\r\nCache-Control: no-store\r\n")
        } else {
            bytes.writeString("HTTP/1.1 \(status.code) \(status.reasonPhrase)\r\n")
            add(.cacheControl, HTTPResponse.cacheControl)
        }
        if let contentType { add(.contentType, contentType) }
        if let version { add(.eTag, entityTag(version)) }
    }

    private init(_ failure: HTTPFailure, _ server: HTTPServerContext, _ requestID: String) {
        server.metrics.reject(failure.code)
        self.init(failure.status, "application/json", nil, bodyBytes: 256)
        for (name, value) in failure.headers { add(name, value) }
        end(server, requestID, text: failure.json(requestID: requestID))
    }

    private mutating func end(_ server: HTTPServerContext, _ requestID: String, text: String) {
        end(server, requestID, bodyBytes: text.utf8.count + 1)
        bytes.writeString(text)
        bytes.writeStaticString("\n")
    }

    /// Ends the headers; the body follows.
    private mutating func end(_ server: HTTPServerContext, _ requestID: String, bodyBytes: Int?) {
        if let bodyBytes { add(.contentLength, String(bodyBytes)) }
        add(.requestID, requestID)
        if server.crossOrigin.isOpen { add(.vary, CrossOrigin.varies) }
        add(.date, httpDate())
        bytes.writeStaticString("\r\n")
    }

    private mutating func add(_ name: HTTPField.Name, _ value: String) {
        bytes.writeString(name.rawName)
        bytes.writeStaticString(": ")
        bytes.writeString(value)
        bytes.writeStaticString("\r\n")
    }
}
