import ArgumentParser
import Glibc
import KVBase
import KVConfiguration
import KVTLS
import NIOCore

/// A request that `--probe` sends to the local node, for health checks in containers without curl.
enum Probe: String, CaseIterable, ExpressibleByArgument, Decodable {
    /// Checks that the node is running.
    case livez
    /// Checks that the node can serve requests.
    case readyz
    /// Hand leadership over, before the node is stopped.
    case handOver = "hand-over"

    /// The time for load balancers to stop routing to a node that is about to stop.
    private static let forgetSeconds: UInt32 = 3
    private static let credentialBytesMax = 64 << 10

    /// Sends the probe.
    ///
    /// `credentials` is a file with an administrator's login, which `handOver` needs.
    /// - Throws: `ProbeError` unless the node responds with 2xx.
    func run(_ address: HostPort, overTLS isSecure: Bool, credentials: String? = nil) throws {
        switch self {
        case .livez: try Self.expectSuccess(Self.exchange("GET", "/livez", at: address, isSecure))
        case .readyz: try Self.expectSuccess(Self.exchange("GET", "/readyz", at: address, isSecure))
        case .handOver:
            // Waits even if the handover fails, so that clients have moved away before the node stops.
            defer { sleep(Self.forgetSeconds) }
            let proof = try credentials.flatMap(Self.authorization)
            do {
                try Self.expectSuccess(
                    Self.exchange("POST", "/admin/v1/leadership", body: "{}", proof, at: address, isSecure)
                )
            } catch let error as ProbeError where error.description.hasPrefix("401") {
                let file = credentials.map { "\($0) does not contain an administrator's current password or token" }
                throw ProbeError(
                    "\(error); \(file ?? "no credentials were given"): give an administrator's credentials with --probe-credentials"
                )
            }
        }
    }

    /// Builds an Authorization header value from the file's first line, which holds `name:password` or a token.
    ///
    /// Returns nil if the file is unreadable or that line is empty.
    static func authorization(inFile path: String) throws(StartError) -> String? {
        // If the file is unreadable, send the probe without credentials. The node's error will say if they are
        // required.
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        // The file may be a pipe, which has no size.
        var bytes = [UInt8](repeating: 0, count: credentialBytesMax)
        let count = fread(&bytes, 1, credentialBytesMax, file)
        bytes.removeLast(credentialBytesMax - count)
        let line = try firstLine(of: bytes, from: path)
        guard !line.isEmpty else { return nil }
        return line.utf8.contains(UInt8(ascii: ":"))
            ? "Basic \(Base64.encode(Array(line.utf8)))" : "Bearer \(line.filter { !$0.isWhitespace })"
    }

    private static func expectSuccess(_ answer: String) throws {
        let status = answer.split(separator: " ", maxSplits: 2).dropFirst().first ?? ""
        guard status.hasPrefix("2") else {
            let body = answer.split(separator: "\r\n\r\n", maxSplits: 1).dropFirst().first ?? "no answer"
            throw ProbeError("\(status): \(body)")
        }
    }

    /// Sends one request on a new connection, with a two-second timeout for each step.
    private static func exchange(
        _ method: String,
        _ path: String,
        body: String = "",
        _ authorization: String? = nil,
        at address: HostPort,
        _ isSecure: Bool
    ) throws -> String {
        let proof = authorization.map { "Authorization: \($0)\r\n" } ?? ""
        let type = body.isEmpty ? "" : "Content-Type: application/json\r\n"
        let request =
            "\(method) \(path) HTTP/1.1\r\nHost: \(address)\r\nConnection: close\r\n\(proof)\(type)"
            + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
        let bytes = Array(request.utf8)
        if isSecure { return try secureExchange(bytes, at: address) }
        let socket = try connect(to: address)
        defer { close(socket) }
        guard send(socket, bytes, bytes.count, Int32(MSG_NOSIGNAL)) == bytes.count else {
            throw ProbeError("cannot send the request to \(address)")
        }
        var answer: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 4096)
        while answer.count < 65_536 {
            let count = recv(socket, &part, part.count, 0)
            guard count > 0 else { break }
            answer += part.prefix(count)
        }
        guard !answer.isEmpty else { throw ProbeError("\(address) does not answer") }
        return String(decoding: answer, as: UTF8.self)
    }

    private static func secureExchange(_ request: [UInt8], at address: HostPort) throws -> String {
        do {
            let answer = try TLSExchange.exchange(
                request,
                host: host(address),
                port: address.port,
                bytesMax: 65_536,
                timeout: .seconds(2)
            )
            return String(decoding: answer, as: UTF8.self)
        } catch {
            throw ProbeError("\(address) does not answer over TLS: \(error)")
        }
    }

    /// Replaces a wildcard address with loopback.
    private static func host(_ address: HostPort) -> String {
        ["0.0.0.0": "127.0.0.1", "::": "::1"][address.host] ?? address.host
    }

    private static func connect(to address: HostPort) throws -> Int32 {
        let host = host(address)
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, "\(address.port)", &hints, &found) == 0 else {
            throw ProbeError("cannot resolve \(host): check http.listen")
        }
        defer { freeaddrinfo(found) }
        var next = found
        while let candidate = next?.pointee {
            next = candidate.ai_next
            let socket = Glibc.socket(candidate.ai_family, candidate.ai_socktype, candidate.ai_protocol)
            guard socket >= 0 else { continue }
            var patience = timeval(tv_sec: 2, tv_usec: 0)
            let length = socklen_t(MemoryLayout<timeval>.size)
            // Failures are ignored, because the calling health check has its own timeout.
            setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, length)
            setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &patience, length)
            if Glibc.connect(socket, candidate.ai_addr, candidate.ai_addrlen) == 0 { return socket }
            close(socket)
        }
        throw ProbeError("nothing listens at \(address): the node is not running, or http.listen differs")
    }
}

struct ProbeError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
