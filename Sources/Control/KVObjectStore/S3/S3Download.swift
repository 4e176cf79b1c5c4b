import AsyncHTTPClient
import NIOCore
import NIOHTTP1

/// The position of a download, which may take several requests.
struct S3Download {
    /// Keeps the error of the caller's function apart from those of the network.
    struct ReceiverFailure: Error {
        let error: any Error
    }

    static let replaced = S3Failure(.settings, "the object was replaced during the download; try again")

    private let key: String
    private let limits: S3Limits
    /// The number of bytes that the receiver has got.
    private(set) var offset = 0
    private var entityTag: String?

    init(key: String, limits: S3Limits) {
        self.key = key
        self.limits = limits
    }

    /// The request for the rest of the same version of the object.
    var request: S3Request {
        var request = S3Request(method: "GET", key: key)
        if offset > 0 {
            request.headers["range"] = "bytes=\(offset)-"
            request.headers["if-match"] = entityTag
        }
        return request
    }

    mutating func read(_ response: HTTPClientResponse, _ receive: ([UInt8]) async throws -> Void) async throws {
        let tag = response.headers.first(name: "etag")
        if offset == 0 { entityTag = tag }
        guard tag == entityTag else { throw Self.replaced }
        guard offset == 0 || response.headers.first(name: "content-range")?.hasPrefix("bytes \(offset)-") == true else {
            throw S3Failure(.network, "the download was interrupted, and the server did not resume it")
        }
        // The HTTP client itself reports a body that is shorter than its declared length. `waited` counts only the time
        // spent on the network, and not the time in `receive`.
        let length = response.headers.first(name: "content-length").flatMap { Int($0) }
        var (piece, received, waited) = ([UInt8](), 0, Duration.zero)
        var resumed = ContinuousClock.now
        for try await buffer in response.body {
            piece += Array(buffer: buffer)
            received += buffer.readableBytes
            waited += ContinuousClock.now - resumed
            guard waited <= limits.timeout(forBytes: received) else { throw TimedOut() }
            // The last piece waits for the end of the answer, so that a retry never asks for an empty range.
            if piece.count >= OpenFile.pieceSize, received != length {
                try await deliver(piece, receive)
                piece = []
            }
            resumed = .now
        }
        // A cancelled task may see an early end of the body.
        try Task.checkCancellation()
        if !piece.isEmpty { try await deliver(piece, receive) }
    }

    private mutating func deliver(_ piece: [UInt8], _ receive: ([UInt8]) async throws -> Void) async throws {
        do { try await receive(piece) } catch { throw ReceiverFailure(error: error) }
        offset += piece.count
    }
}
