package import HTTPTypes
package import Hummingbird
import KVRequests
import NIOCore

/// Keeps other sites from reading or changing data through a visitor's browser (docs/design/threats.md).
///
/// Non-browser clients and the origins in `http.cors_origins` are not checked. A browser sends `Sec-Fetch-Site` only
/// over HTTPS and to loopback addresses, so each rule has a fallback for requests without that header.
struct BrowserGuard {
    /// The paths that other websites may link to, because these paths change nothing and reveal no keys.
    private static let linkablePaths = Endpoint.openPaths.union(["/", "/status", "/metrics", "/openapi.json"])
    /// These paths write although their method is GET.
    private static let writingPaths: Set<String> = ["/put", "/delete"]
    /// Keeps a stored value from running scripts if a browser displays it.
    private static let dataPolicy = "default-src 'none'; frame-ancestors 'none'; sandbox"

    private let crossOrigin: CrossOrigin
    private let hostNames: Set<String>
    private let isEncrypted: Bool

    init(_ settings: HTTPSettings) {
        crossOrigin = CrossOrigin(settings.crossOrigins)
        hostNames = Set(settings.hostNames.map(Self.host))
        isEncrypted = settings.secure != nil
    }

    /// - Throws: 403 if the request may come from another site's page.
    func check(_ request: Request, path: String, isLoginRequired: Bool) throws(HTTPFailure) {
        guard request.isFromBrowser, !crossOrigin.admits(request) else { return }
        let isWrite = ![.get, .head, .options].contains(request.method) || Self.writingPaths.contains(path)
        switch request.headers[.fetchSite] {
        case "same-origin", "none": return
        case nil:
            if isWrite { try checkWriter(request, path: path) }
            // With TLS or login, DNS rebinding fails anyway: the attacker's name gets no certificate or credentials.
            if !isEncrypted, !isLoginRequired { try checkHost(request) }
        default:
            let isLink = request.headers[.fetchDestination] == "document" && Self.linkablePaths.contains(path)
            guard isWrite || !isLink else { return }
            throw Self.refusal(
                "requests from pages of other sites are not allowed; enter the address yourself, or see http.cors_origins"
            )
        }
    }

    /// Tells a browser not to guess the answer's type, run it, frame it, or embed it in another site's page.
    func mark(_ response: inout Response, to request: Request) {
        guard request.isFromBrowser else { return }
        response.headers[.xContentTypeOptions] = "nosniff"
        if response.headers[.contentSecurityPolicy] == nil {
            response.headers[.contentSecurityPolicy] = Self.dataPolicy
        }
        if !crossOrigin.admits(request) { response.headers[.resourcePolicy] = "same-origin" }
        // A Basic challenge would open the browser's own dialog over the console's form.
        if response.status == .unauthorized, request.headers[.kvConsole] != nil {
            response.headers[.wwwAuthenticate] = #"Bearer realm="kv""#
        }
    }

    private func checkWriter(_ request: Request, path: String) throws(HTTPFailure) {
        guard let origin = request.headers[.origin] else {
            // Browsers send `Origin` with all methods except GET and HEAD.
            guard Self.writingPaths.contains(path) else { return }
            throw Self.refusal("a browser cannot use \(path), since any page could link to it; use /v1/kv/{key}")
        }
        let authority = origin.split(separator: "/").dropFirst().first
        if let authority, authority.lowercased() == request.head.authority?.lowercased() { return }
        throw Self.refusal("writes from the origin '\(origin)' are not allowed; see http.cors_origins")
    }

    /// Defeats DNS rebinding, in which another site points its own name at this node's address.
    private func checkHost(_ request: Request) throws(HTTPFailure) {
        let host = Self.host(request.head.authority ?? "")
        let isAddress = host.hasPrefix("[") || (try? SocketAddress(ipAddress: host, port: 0)) != nil
        if isAddress || host == "localhost" || host.hasSuffix(".localhost") || hostNames.contains(host) { return }
        throw Self.refusal(
            "browsers cannot reach this node as '\(host)', since another site could own that name; use the node's IP address,"
                + " add the name to http.host_names, or turn on TLS or authentication"
        )
    }

    /// The host of `host[:port]`, in lower case and without a final dot.
    private static func host(_ authority: String) -> String {
        let host = authority.hasPrefix("[") ? authority[...] : authority.prefix { $0 != ":" }
        return (host.hasSuffix(".") ? host.dropLast() : host).lowercased()
    }

    private static func refusal(_ text: String) -> HTTPFailure { HTTPFailure(ServiceError(.permissionDenied, text)) }

    /// Whether a `User-Agent` is a browser's; PowerShell and many probes also say "Mozilla", but not "Gecko".
    static func isBrowser(userAgent: String) -> Bool {
        userAgent.utf8.first == UInt8(ascii: "M") && userAgent.contains("Gecko")
    }
}

extension Request {
    /// Whether the request has a header that identifies a web browser.
    package var isFromBrowser: Bool {
        headers[.origin] != nil || headers[.fetchSite] != nil
            || headers[.userAgent].map(BrowserGuard.isBrowser) == true
    }
}

extension HTTPField.Name {
    package static let fetchSite = field("sec-fetch-site")
    static let fetchDestination = field("sec-fetch-dest")
    static let resourcePolicy = field("cross-origin-resource-policy")
    /// `Kv-Console`: the console sends it with every request.
    package static let kvConsole = field("kv-console")
}
