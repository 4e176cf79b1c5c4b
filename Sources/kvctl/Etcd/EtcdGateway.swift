import AsyncHTTPClient
import NIOCore
import NIOSSL

/// Posts single requests to the JSON gateway of an etcd.
final class EtcdGateway: Sendable {
    private static let answerBytesMax = 128 << 20

    private let url: String
    private let timeout: TimeAmount
    private let client: HTTPClient

    init(_ url: String, tls: SourceTLS?, timeout: Duration) {
        (self.url, self.timeout) = (url, TimeAmount(timeout))
        var options = HTTPClient.Configuration()
        (options.tlsConfiguration, options.httpVersion) = (tls?.configuration, .http1Only)
        options.timeout.read = self.timeout
        options.redirectConfiguration = .disallow
        options.connectionPool.retryConnectionEstablishment = false
        client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: options)
    }

    /// `HTTPClient` traps if it is released without a shutdown.
    deinit { client.shutdown { _ in } }

    func post(_ path: String, _ body: [UInt8], token: String?) async throws -> EtcdSource.Answer {
        var request = HTTPClientRequest(url: url + path)
        (request.method, request.body) = (.POST, .bytes(body))
        request.headers.add(name: "Content-Type", value: "application/json")
        if let token { request.headers.add(name: "Authorization", value: token) }
        do {
            let response = try await client.execute(request, timeout: timeout)
            return (
                Int(response.status.code), Array(buffer: try await response.body.collect(upTo: Self.answerBytesMax))
            )
        } catch is NIOTooManyBytesError {
            throw EtcdSource.AnswerTooLarge()
        } catch {
            try Task.checkCancellation()
            let reason =
                error is NIOSSLError || error is NIOSSLExtraError || error is BoringSSLError
                ? SourceTLS.advice(for: error, plainScheme: "http")
                : "\(error); check that etcd is running, and that --from has its client port and scheme"
            throw CtlFailure(.cannotConnect, "cannot_connect", "cannot reach the source \(url): \(reason)")
        }
    }
}
