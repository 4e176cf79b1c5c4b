import AsyncHTTPClient
import NIOCore
import NIOHTTP1
import Synchronization

/// Signs, sends and retries requests, and learns the bucket's region and the server's clock from their failures.
final class S3Client: Sendable {
    struct Answer: Sendable {
        var entityTag: String?
        var uploadMark: String?
        var document: S3Document?
    }

    /// The failure of a request's last attempt.
    struct Failure: Error {
        let last: S3Failure
        let error: ObjectStoreError
        /// Whether an earlier attempt may have taken effect without the client learning of it.
        let followsLostAttempt: Bool
    }

    private struct Attempts {
        var count = 0
        var corrections = 0
        var start = ContinuousClock.now
    }

    /// The parameters of a request's signature.
    private struct Signing: Equatable {
        var region: String
        /// The seconds by which the server's clock is ahead.
        var clockOffset = 0
    }

    /// A listing of 1,000 keys of 1,024 escaped bytes fits.
    private static let answerSizeMax = 8 << 20

    let address: S3Address
    let limits: S3Limits
    private let credentials: CredentialSource
    private let transport: S3Transport
    private let signing: Mutex<Signing>

    init(_ address: S3Address, credentials: CredentialSource, transport: S3Transport, limits: S3Limits) {
        self.address = address
        self.credentials = credentials
        self.transport = transport
        self.limits = limits
        signing = Mutex(Signing(region: address.region))
    }

    /// The server's time as far as it is known, in seconds since 1970.
    var now: Int { S3Time.now + signing.withLock { $0.clockOffset } }

    /// Sends a request until it succeeds, and reads its whole answer; `action` names it in messages.
    /// - Throws: `Failure`, or `ObjectStoreError` if the request could not be sent.
    @discardableResult
    func send(_ request: S3Request, to action: String) async throws -> Answer {
        var attempts = Attempts()
        while true {
            let (signing, credentials) = (signing.withLock { $0 }, try await credentials.current())
            do {
                // A full listing has about 512 KiB.
                let size = request.body.count + (request.answer == nil ? 0 : 512 << 10)
                return try await withTimeout(request.timeout ?? limits.timeout(forBytes: size)) {
                    try await Self.answer(self.start(request, signing, credentials), expecting: request.answer)
                }
            } catch {
                try await recover(from: error, &attempts, signing, credentials, action)
            }
        }
    }

    /// Passes an object's bytes to `receive`, and resumes at the same byte if the connection fails.
    /// - Throws: as `send` does, or the error of `receive`.
    func download(_ key: String, to action: String, _ receive: ([UInt8]) async throws -> Void) async throws {
        var attempts = Attempts()
        var download = S3Download(key: key, limits: limits)
        while true {
            let (signing, credentials) = (signing.withLock { $0 }, try await credentials.current())
            let (request, offset) = (download.request, download.offset)
            do {
                let response = try await withTimeout(limits.timeout(forBytes: 0)) {
                    try await self.start(request, signing, credentials)
                }
                return try await download.read(response, receive)
            } catch let failure as S3Download.ReceiverFailure {
                throw failure.error
            } catch {
                // Reset the attempts if this one made good progress, because a large object may need more than the
                // usual number.
                if download.offset - offset >= OpenFile.pieceSize { attempts = Attempts() }
                let changed = (error as? S3Failure)?.status == 412
                try await recover(from: changed ? S3Download.replaced : error, &attempts, signing, credentials, action)
            }
        }
    }

    /// Sends one attempt, and returns a successful answer whose body has not been read.
    private func start(
        _ request: S3Request,
        _ signing: Signing,
        _ credentials: S3Credentials
    ) async throws -> HTTPClientResponse {
        let host = address.host(in: signing.region)
        let signed = SignedRequest(
            request,
            host: host,
            path: address.path(ofKey: request.key),
            region: signing.region,
            time: S3Time.now + signing.clockOffset,
            credentials: credentials
        )
        let response = try await transport.start(signed, scheme: address.scheme, host: host)
        if (200..<300).contains(response.status.code) { return response }
        throw S3Failure(
            status: Int(response.status.code),
            error: S3Document(Array(buffer: try await response.body.collect(upTo: Self.answerSizeMax))),
            regionHeader: response.headers.first(name: "x-amz-bucket-region"),
            dateHeader: response.headers.first(name: "date")
        )
    }

    private static func answer(_ response: HTTPClientResponse, expecting root: String?) async throws -> Answer {
        var answer = Answer(entityTag: response.headers.first(name: "etag"))
        answer.uploadMark = response.headers.first(name: S3Upload.markHeader)
        // Drain the body, because leaving it unread would close the connection. Limit the size, because a server that
        // ignores a range may send the whole object.
        guard let root else {
            _ = try? await response.body.collect(upTo: 64 << 10)
            return answer
        }
        let body = Array(buffer: try await response.body.collect(upTo: answerSizeMax))
        answer.document = S3Document(body)
        if answer.document?.name == root { return answer }
        if answer.document?.name == "Error" { throw S3Failure(status: 200, error: answer.document) }
        guard answer.document == nil, response.headers.first(name: "content-type")?.contains("html") != true else {
            throw S3Failure(.settings, "the answer is not S3's \(root); check --s3-endpoint and --s3-addressing")
        }
        throw S3Failure(.network, "the answer is not a complete \(root)")
    }

    /// Returns when the next attempt is due, or throws if there is none.
    private func recover(
        from error: any Error,
        _ attempts: inout Attempts,
        _ used: Signing,
        _ credentials: S3Credentials,
        _ action: String
    ) async throws {
        if Task.isCancelled { throw ObjectStoreError.cancelled }
        var failure = S3Transport.failure(error)
        var corrected = used
        if failure.isOfRegion, let region = failure.region { corrected.region = region }
        if failure.isOfClock, let time = failure.serverTime { corrected.clockOffset = time - S3Time.now }
        if corrected != used, attempts.corrections < 2 {
            attempts.corrections += 1
            return signing.withLock { $0 = corrected }
        }
        attempts.count += 1
        let elapsed = ContinuousClock.now - attempts.start
        if failure.kind == .unavailable,
            let pause = limits.pause(afterAttempt: attempts.count, elapsed: elapsed, jitter: .random(in: 0...1))
        {
            do { return try await Task.sleep(for: pause) } catch { throw ObjectStoreError.cancelled }
        }
        failure.message = credentials.redacted(failure.message)
        throw Failure(
            last: failure,
            error: failure.error(action, host: address.host(in: used.region)),
            followsLostAttempt: attempts.count > 1
        )
    }
}
