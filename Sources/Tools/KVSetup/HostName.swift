import Glibc
import KVConfiguration

/// Checks DNS names and IP addresses, and spells each in one way.
enum HostName {
    /// Returns a name in lower case without a trailing dot, or an address in its shortest form without brackets.
    static func canonical(_ text: some StringProtocol) -> String? {
        let isBracketed = text.hasPrefix("[") && text.hasSuffix("]")
        let plain = isBracketed ? String(text.dropFirst().dropLast()) : String(text)
        guard plain.utf8.allSatisfy({ (0x21..<0x7f).contains($0) }) else { return nil }
        if let address = address(plain, AF_INET6) { return address }
        guard !isBracketed, !plain.contains(":") else { return nil }
        // Without letters, the text must be an address that inet_pton accepts. Resolvers would read 010.0.0.1 as octal.
        guard plain.contains(where: \.isLetter) else { return address(plain, AF_INET) }
        return HostPort("\(plain.lowercased()):1").map { String($0.plainHost) }
    }

    /// Like `canonical`, but also accepts a wildcard such as `*.example.net`.
    static func alias(_ text: some StringProtocol) throws(SetupError) -> String {
        let prefix = text.hasPrefix("*.") ? "*." : ""
        guard let name = canonical(text.dropFirst(prefix.count)), prefix.isEmpty || !isAddress(name) else {
            throw SetupError(
                "the alias '\(text)' is not a host name or an IP address; give it without a port or scheme"
            )
        }
        guard node(namedBy: prefix + name) == nil else {
            throw SetupError("the alias '\(text)' would let a host act as another node; choose another name")
        }
        return prefix + name
    }

    static func isAddress(_ name: String) -> Bool { name.contains(":") || !name.contains(where: \.isLetter) }

    /// The DNS name that binds a certificate to one node.
    static func binding(_ id: Int) -> String { bindingPrefix + String(id) }

    /// The id of the node to which this name in a certificate binds; the inverse of `binding`.
    static func node(namedBy name: String) -> Int? {
        name.hasPrefix(bindingPrefix) ? Int(name.dropFirst(bindingPrefix.count)) : nil
    }

    private static let bindingPrefix = "kv-node-"

    private static func address(_ text: String, _ family: Int32) -> String? {
        var bytes = [UInt8](repeating: 0, count: 16)
        var spelt = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard inet_pton(family, text, &bytes) == 1, inet_ntop(family, bytes, &spelt, socklen_t(INET6_ADDRSTRLEN)) != nil
        else { return nil }
        return String(decoding: spelt.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
