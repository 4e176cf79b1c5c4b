import AsyncHTTPClient
import Glibc
import KVBase
import KVText
import KVTrust
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

/// Sends signed requests over a pool of connections.
final class S3Transport: Sendable {
    private let client: HTTPClient
    private let limits: S3Limits

    /// Trusts only the certificates in `caFile`, or else the system's roots.
    init(caFile: String?, limits: S3Limits) async throws(ObjectStoreError) {
        var options = HTTPClient.Configuration()
        options.timeout.connect = TimeAmount(limits.idleTimeout / 2)
        options.timeout.read = TimeAmount(limits.idleTimeout)
        options.connectionPool.retryConnectionEstablishment = false
        // Allow many connections, because waiting for a free one counts against the connect timeout.
        options.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = 64
        // AWS closes idle connections after about 20 seconds.
        options.connectionPool.idleTimeout = .seconds(15)
        // A redirect would send the data and the session token to a host that the operator has not named.
        options.redirectConfiguration = .disallow
        options.httpVersion = .http1Only
        var tls = TLSConfiguration.outgoing
        if let caFile {
            let file = try await FileTransfer.readSettings(caFile).bytes
            let text: [UInt8]
            do { text = Array(try TextDecoder.text(of: file).utf8) } catch {
                throw ObjectStoreError(.invalid, "\(caFile): \(error); give the storage's CA in PEM format")
            }
            guard !text.isEmpty, let roots = try? NIOSSLCertificate.fromPEMBytes(text), !roots.isEmpty else {
                throw ObjectStoreError(.invalid, "\(caFile) holds no certificate; give the storage's CA in PEM format")
            }
            tls.trust(roots)
        }
        options.tlsConfiguration = tls
        self.limits = limits
        client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: options)
    }

    /// Shuts the client down, because `HTTPClient` traps if it is released without a shutdown.
    deinit { client.shutdown { _ in } }

    /// Returns when the head of the answer has arrived.
    func start(_ signed: SignedRequest, scheme: String, host: String) async throws -> HTTPClientResponse {
        var request = HTTPClientRequest(url: "\(scheme)://\(host)\(signed.target)")
        request.method = HTTPMethod(rawValue: signed.method)
        for (name, value) in signed.headers { request.headers.add(name: name, value: value) }
        request.headers.add(name: "user-agent", value: "kv")
        if !signed.body.isEmpty { request.body = .bytes(ByteBuffer(bytes: signed.body)) }
        return try await client.execute(request, timeout: TimeAmount(limits.timeout(forBytes: signed.body.count)))
    }

    /// Describes an error of the network in the operator's terms.
    static func failure(_ error: any Error) -> S3Failure {
        switch error {
        case let failure as S3Failure: return failure
        case let error as NIOConnectionError:
            return error.connectionErrors.first.map { failure($0.error) }
                ?? S3Failure(.network, "the host name does not resolve")
        case let error as IOError: return S3Failure(.network, String(cString: strerror(error.errnoCode)))
        case let error as HTTPClientError:
            switch error {
            case .deadlineExceeded, .readTimeout: return failure(TimedOut())
            case .connectTimeout, .tlsHandshakeTimeout: return failure(ChannelError.connectTimeout(.zero))
            case .remoteConnectionClosed: return failure(HTTPParserError.invalidEOFState)
            default: return S3Failure(.network, error.shortDescription)
            }
        case is TimedOut: return S3Failure(.network, "the server answers too slowly or not at all")
        case ChannelError.connectTimeout: return S3Failure(.network, "the connection attempt timed out")
        case HTTPParserError.invalidEOFState, NIOSSLError.uncleanShutdown:
            return S3Failure(.network, "the connection was closed before the end of the answer")
        case is HTTPParserError: return S3Failure(.network, "the answer is not HTTP")
        case is NIOTooManyBytesError: return S3Failure(.network, "the answer is too large")
        case let error as NIOSSLExtraError where error == .failedToValidateHostname:
            return S3Failure(.settings, "the certificate is for another host; check --s3-endpoint and --s3-addressing")
        case is NIOSSLError where "\(error)".contains("CERTIFICATE_VERIFY_FAILED"):
            return S3Failure(.settings, "the certificate is expired or from an unknown CA; give the CA with --s3-ca")
        case is NIOSSLError where "\(error)".contains("WRONG_VERSION_NUMBER"):
            return S3Failure(
                .settings,
                "the port does not use TLS; check the port, or start --s3-endpoint with http://"
            )
        default: return S3Failure(.network, "\(error)")
        }
    }
}
