/// A host (name, IPv4 or IPv6 address) and a port, written `host:port` or `[IPv6]:port`.
///
/// A trailing dot makes resolvers skip their search list. The dot is preserved, but ignored in comparisons.
package struct HostPort: Hashable, Sendable, CustomStringConvertible {
    /// The host without brackets, as it was written.
    package let host: String
    /// For a listener, 0 lets the system choose a port.
    package let port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Parses `host:port` or `[IPv6]:port`; nil if the text is not an address.
    package init?(_ text: String) {
        guard case .right(let address) = Self.parse(text) else { return nil }
        self = address
    }

    /// The host without a dot at its end.
    package var plainHost: Substring { host.utf8.last == UInt8(ascii: ".") ? host.dropLast() : host[...] }

    package static func == (a: Self, b: Self) -> Bool { a.port == b.port && a.plainHost == b.plainHost }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(plainHost)
        hasher.combine(port)
    }

    /// `host:port`, with an IPv6 address in brackets.
    package var description: String { host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Whether the host is a wildcard address, such as `0.0.0.0`.
    package var isWildcard: Bool {
        if host == "0.0.0.0" { return true }
        return host.utf8.contains(UInt8(ascii: ":"))
            && host.utf8.allSatisfy { $0 == UInt8(ascii: ":") || $0 == UInt8(ascii: "0") }
    }

    /// Whether the address is reachable only from this machine.
    ///
    /// Any host name other than `localhost` is assumed to be reachable from other machines.
    package var isLoopback: Bool {
        plainHost == "localhost" || host == "::1" || (host.hasPrefix("127.") && isIPv4(Substring(host)))
    }

    /// Parses an address, or explains why it is invalid.
    static func parse(_ text: String) -> Parsed<HostPort> {
        guard let colon = text.utf8.lastIndex(of: UInt8(ascii: ":")) else {
            return .wrong("\(quoted(text)) has no port; expected host:port", nearest: nil)
        }
        let digits = text[text.index(after: colon)...]
        guard (1...5).contains(digits.utf8.count), digits.utf8.allSatisfy(isDigit), let port = Int(digits),
            port <= 65_535
        else {
            return .wrong("\(quoted(String(digits))) is not a port; expected a number from 0 to 65535", nearest: nil)
        }
        var host = text[..<colon]
        if host.utf8.first == UInt8(ascii: "[") && host.utf8.last == UInt8(ascii: "]") {
            host = host.dropFirst().dropLast()
            guard isIPv6(host) else {
                return .wrong(
                    "\(quoted(String(host))) is not an IPv6 address; expected one such as [::1]:\(port)",
                    nearest: nil
                )
            }
        } else if host.utf8.contains(UInt8(ascii: ":")) {
            return .wrong(
                "\(quoted(text)) is not host:port; expected an IPv6 address in brackets",
                nearest: isIPv6(host) ? "\"[\(host)]:\(port)\"" : nil
            )
        } else if !isIPv4(host) && !isHostName(host) {
            return .wrong("\(quoted(String(host))) is not a host; expected a host name or an IP address", nearest: nil)
        }
        return .right(HostPort(host: String(host), port: port))
    }
}

func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }

private func isHexadecimal(_ byte: UInt8) -> Bool {
    isDigit(byte) || (byte | 0x20 >= UInt8(ascii: "a") && byte | 0x20 <= UInt8(ascii: "f"))
}

private func isIPv4(_ text: Substring) -> Bool {
    let parts = text.split(separator: ".", omittingEmptySubsequences: false)
    return parts.count == 4
        && parts.allSatisfy { (1...3).contains($0.utf8.count) && $0.utf8.allSatisfy(isDigit) && Int($0) ?? 256 <= 255 }
}

/// Validates an IPv6 address (RFC 4291, 2.2), which may end in `%zone`.
private func isIPv6(_ text: Substring) -> Bool {
    let zoned = text.split(separator: "%", maxSplits: 1, omittingEmptySubsequences: false)
    guard let address = zoned.first, zoned.count == 1 || !zoned[1].isEmpty else { return false }
    let pieces = address.split(separator: ":", omittingEmptySubsequences: false)
    guard (3...9).contains(pieces.count) else { return false }
    // Only one "::" is allowed. It yields one empty piece in the middle of the address, or two at either end.
    var groups = 0
    var gaps = 0
    for (index, piece) in pieces.enumerated() {
        let isLast = index == pieces.count - 1
        if piece.isEmpty {
            let isEdge = (index == 0 && pieces[1].isEmpty) || (isLast && pieces[index - 1].isEmpty)
            if !isEdge { gaps += 1 }
            if (index == 0 && !pieces[1].isEmpty) || (isLast && !pieces[index - 1].isEmpty) { return false }
        } else if isLast && isIPv4(piece) {
            groups += 2
        } else if piece.utf8.count <= 4 && piece.utf8.allSatisfy(isHexadecimal) {
            groups += 1
        } else {
            return false
        }
    }
    return gaps == 0 ? groups == 8 : gaps == 1 && groups < 8
}

/// Checks a host name against RFC 1123, 2.1.
///
/// A trailing dot is allowed, and so are underscores, which container networks use. A letter is required, so that 1.2.3
/// is rejected.
private func isHostName(_ text: Substring) -> Bool {
    let name = text.utf8.last == UInt8(ascii: ".") ? text.dropLast() : text
    guard (1...253).contains(name.utf8.count), name.utf8.contains(where: { !isDigit($0) && $0 != UInt8(ascii: ".") })
    else {
        return false
    }
    return name.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { label in
        (1...63).contains(label.utf8.count) && label.utf8.first != UInt8(ascii: "-")
            && label.utf8.last != UInt8(ascii: "-")
            && label.utf8.allSatisfy {
                isDigit($0) || ($0 | 0x20 >= UInt8(ascii: "a") && $0 | 0x20 <= UInt8(ascii: "z"))
                    || $0 == UInt8(ascii: "-")
                    || $0 == UInt8(ascii: "_")
            }
    }
}
