import NIOCore
import NIOSSL

/// The host at which another node was dialed, and which its certificate must cover.
///
/// The rules are those of NIOSSL, so that nodes of all releases accept the same certificates.
struct DialedHost {
    private static let dot = UInt8(ascii: ".")

    /// The name without a trailing dot (RFC 6066, 3); nil for an IP address, which SNI cannot carry.
    let name: String?

    init(_ host: String) {
        let isAddress = (try? SocketAddress(ipAddress: host, port: 0)) != nil
        name = isAddress ? nil : host.hasSuffix(".") ? String(host.dropLast()) : host
    }

    /// Why no certificate can cover the host, if that is so.
    var fault: String? {
        guard let name, !Self.isHostName(name) else { return nil }
        return "no certificate can cover \(name): use an IP address, or a name of letters, digits, hyphens and dots"
    }

    /// Whether the certificate has the host's name, or the address that the connection has reached.
    ///
    /// The common name counts only if the certificate has no alternative names of any type.
    func isCovered(by certificate: NIOSSLCertificate, commonName: [UInt8], at address: SocketAddress) -> Bool {
        guard fault == nil else { return false }
        let alternatives = certificate._subjectAlternativeNames()
        guard !alternatives.isEmpty else { return matches(commonName) }
        return alternatives.contains {
            $0.nameType == .dnsName && matches(Array($0.contents))
                || $0.nameType == .ipAddress && Array($0.contents) == Self.bytes(of: address)
        }
    }

    /// One `*` in the first label stands for one or more characters, except in internationalized labels.
    ///
    /// The host's name has no `*`, so a pattern with any other `*` matches nothing.
    private func matches(_ pattern: [UInt8]) -> Bool {
        guard let name else { return false }
        let (own, wanted) = (Self.normalized(Array(name.utf8)), Self.normalized(pattern))
        let (ownLabel, wantedLabel) = (own.prefix { $0 != Self.dot }, wanted.prefix { $0 != Self.dot })
        guard let star = wantedLabel.firstIndex(of: UInt8(ascii: "*")) else { return own == wanted }
        return own[ownLabel.endIndex...] == wanted[wantedLabel.endIndex...] && ownLabel.count >= wantedLabel.count
            && !ownLabel.starts(with: "xn--".utf8) && ownLabel.starts(with: wantedLabel[..<star])
            && ownLabel.reversed().starts(with: wantedLabel[(star + 1)...].reversed())
    }

    private static func isHostName(_ name: String) -> Bool {
        let bytes = normalized(Array(name.utf8))
        return !bytes.isEmpty && bytes.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-.".utf8.contains)
    }

    /// Lowers only ASCII letters, because Unicode's rules would turn other characters into ASCII.
    private static func normalized(_ name: [UInt8]) -> [UInt8] {
        name.dropLast(name.last == dot ? 1 : 0).map { UInt8(ascii: "A")...UInt8(ascii: "Z") ~= $0 ? $0 | 0x20 : $0 }
    }

    private static func bytes(of address: SocketAddress) -> [UInt8]? {
        switch address {
        case .v4(let socket): withUnsafeBytes(of: socket.address.sin_addr, Array.init)
        case .v6(let socket): withUnsafeBytes(of: socket.address.sin6_addr, Array.init)
        case .unixDomainSocket: nil
        }
    }
}
