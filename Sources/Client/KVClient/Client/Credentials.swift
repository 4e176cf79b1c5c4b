import FoundationEssentials
import Glibc
import KVText
import KVTrust
import NIOCore
import NIOSSL

/// The credentials that a client logs in with.
public enum Credentials: Sendable, Equatable {
    /// A user with its password.
    case password(user: String, password: String)
    /// A token issued by `kvctl user token`.
    case token(String)

    /// The AUTH command for the Redis protocol.
    var respWords: [[UInt8]] {
        switch self {
        case .password(let user, let password): [Array("AUTH".utf8), Array(user.utf8), Array(password.utf8)]
        case .token(let token): [Array("AUTH".utf8), Array(token.utf8)]
        }
    }

    /// The value of the HTTP `Authorization` header.
    var httpAuthorization: String {
        switch self {
        case .password(let user, let password):
            // The first colon ends the name.
            "Basic " + Data("\(user.replacing(":", with: "%3A")):\(password)".utf8).base64EncodedString()
        case .token(let token): "Bearer \(token)"
        }
    }
}

/// The certificate authorities that a client trusts.
///
/// A node's certificate must match the dialled name or address.
public struct ClientTLS: Sendable {
    let configuration: TLSConfiguration
    private let context: NIOSSLContext

    /// Trusts the authorities in a PEM file, or the system's authorities by default.
    /// - Throws: `.invalidArgument` if the file cannot be used.
    public init(authorityFile: String? = nil) throws(ClientError) {
        var configuration = TLSConfiguration.outgoing
        do {
            if let authorityFile {
                let bytes = Array(try Data(contentsOf: URL(fileURLWithPath: authorityFile)))
                // Some editors add a byte-order mark, which NIOSSL cannot parse.
                configuration.trust(try NIOSSLCertificate.fromPEMBytes(Array(TextDecoder.text(of: bytes).utf8)))
            }
            context = try NIOSSLContext(configuration: configuration)
        } catch {
            // NIOSSL gives the same error for a missing file and for a file without certificates.
            if let authorityFile, access(authorityFile, R_OK) != 0 {
                throw .invalidArgument("\(authorityFile) cannot be read: \(String(cString: strerror(errno)))")
            }
            throw .invalidArgument("the certificates of \(authorityFile ?? "the system") cannot be used: \(error)")
        }
        self.configuration = configuration
    }

    func handler(for host: String) throws -> NIOSSLClientHandler {
        // SNI does not allow IP addresses. Without a name, the address is checked against the certificate.
        let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        // RFC 6066, section 3: the server name has no trailing dot.
        let name = host.hasSuffix(".") ? String(host.dropLast()) : host
        return try NIOSSLClientHandler(context: context, serverHostname: isAddress ? nil : name)
    }
}
