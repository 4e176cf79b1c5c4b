import Glibc
import NIOCore

/// The host names that the operating system knows.
enum SystemNames {
    /// Blocks until the name servers have answered or timed out.
    static func lookUp(_ name: String, _ family: NameResolver.Family?) -> Result<[SocketAddress], NameError> {
        var (hints, list) = (addrinfo(), UnsafeMutablePointer<addrinfo>?.none)
        hints.ai_socktype = CInt(SOCK_STREAM.rawValue)
        hints.ai_family = family?.rawValue ?? AF_UNSPEC
        let code = getaddrinfo(name, nil, &hints, &list)
        guard code == 0, let list else {
            return .failure([EAI_AGAIN, EAI_FAIL, EAI_MEMORY, EAI_SYSTEM].contains(code) ? .noAnswer : .unknownName)
        }
        defer { freeaddrinfo(list) }
        return .success(sequence(first: list, next: \.pointee.ai_next).compactMap { address($0.pointee, of: name) })
    }

    // SAFETY: `ai_family` tells the type to which `ai_addr` points.
    private static func address(_ entry: addrinfo, of name: String) -> SocketAddress? {
        guard let bytes = UnsafeRawPointer(entry.ai_addr) else { return nil }
        return switch entry.ai_family {
        case AF_INET: SocketAddress(bytes.loadUnaligned(as: sockaddr_in.self), host: name)
        case AF_INET6: SocketAddress(bytes.loadUnaligned(as: sockaddr_in6.self), host: name)
        default: nil
        }
    }
}
