import HTTPTypes
import Hummingbird
import NIOCore
import Testing

@testable import KVHTTP

let browserAgent = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0 Safari/537.36"

@Suite struct BrowserGuardTests {
    private static let browser: HTTPFields = [.userAgent: browserAgent]

    private func isAllowed(
        _ method: HTTPRequest.Method,
        _ path: String,
        host: String = "10.0.0.1:8080",
        _ headers: HTTPFields,
        isLoginRequired: Bool = false,
        _ configure: (inout HTTPSettings) -> Void = { _ in }
    ) -> Bool {
        var settings = HTTPSettings()
        configure(&settings)
        let head = HTTPRequest(method: method, scheme: "http", authority: host, path: path, headerFields: headers)
        let request = Request(head: head, body: RequestBody(buffer: ByteBuffer()))
        do {
            try BrowserGuard(settings).check(request, path: path, isLoginRequired: isLoginRequired)
            return true
        } catch {
            #expect(error.status == .forbidden)
            return false
        }
    }

    @Test(arguments: ["cross-site", "same-site"])
    func `another site can link to the console, and do nothing else`(site: String) {
        let link: HTTPFields = [.fetchSite: site, .fetchDestination: "document"]
        for path in ["/", "/status", "/metrics"] { #expect(isAllowed(.get, path, link)) }
        for path in ["/v1/kv/a", "/put", "/delete", "/admin/v1/users"] { #expect(!isAllowed(.get, path, link)) }
        #expect(!isAllowed(.post, "/", link))
        for use in ["iframe", "script", "image", "empty"] {
            #expect(!isAllowed(.get, "/", [.fetchSite: site, .fetchDestination: use]))
        }
    }

    @Test func `the node's own page may write, also through a proxy that changes the host`() {
        let own: HTTPFields = [.fetchSite: "same-origin", .origin: "https://kv.example.com"]
        #expect(isAllowed(.post, "/v1/commands", host: "backend:8080", own))
        #expect(isAllowed(.post, "/v1/commands", [.origin: "http://10.0.0.1:8080"]))
        #expect(!isAllowed(.post, "/v1/commands", [.origin: "http://10.0.0.1:8081"]))
    }

    @Test func `a GET that writes needs proof that no other site sent it`() {
        #expect(!isAllowed(.get, "/put", Self.browser))
        #expect(isAllowed(.get, "/put", [.fetchSite: "none"]))
        #expect(isAllowed(.get, "/put", [.userAgent: "wrk"]))
    }

    @Test(arguments: [
        "127.0.0.1:8080", "[::1]:8080", "LOCALHOST", "kv.localhost:1", "localhost.:1", "KV.example.com:80",
    ])
    func `a browser may use addresses and known names`(host: String) {
        #expect(isAllowed(.get, "/v1/kv/a", host: host, Self.browser) { $0.hostNames = ["kv.example.com."] })
    }

    @Test(arguments: ["other.example:8080", "localhost.other.example", "127.0.0.1.other.example", "notlocalhost", ""])
    func `a rebound name is refused to browsers only`(host: String) {
        #expect(!isAllowed(.get, "/v1/kv/a", host: host, Self.browser))
        #expect(!isAllowed(.put, "/v1/kv/a", host: host, [.origin: "http://\(host)"]))
        for agent in ["curl/8.5.0", "Mozilla/5.0 (Windows NT 10.0; en-US) WindowsPowerShell/5.1"] {
            #expect(isAllowed(.put, "/v1/kv/a", host: host, [.userAgent: agent]))
        }
    }

    @Test func `any name works with logins, with TLS, and for a configured origin`() {
        #expect(isAllowed(.get, "/", host: "kv.example", Self.browser, isLoginRequired: true))
        #expect(isAllowed(.get, "/", host: "kv.example", Self.browser) { $0.secure = { _ in } })
        let app: HTTPFields = [.origin: "http://app.example", .fetchSite: "cross-site"]
        #expect(isAllowed(.put, "/v1/kv/a", host: "kv.example", app) { $0.crossOrigins = ["http://app.example"] })
    }

    @Test func `a browser is told not to run, frame or embed a value`() async throws {
        try await HTTPHarness.run { http async throws in
            try await http.send(.put, "/v1/kv/page", [.contentType: "text/html"], body: "<script>1</script>")
            let headers = try await http.send(.get, "/v1/kv/page", Self.browser).headers
            #expect(headers[.contentType] == "application/octet-stream")
            #expect(headers[.xContentTypeOptions] == "nosniff")
            #expect(headers[.resourcePolicy] == "same-origin")
            #expect(headers[.contentSecurityPolicy] == "default-src 'none'; frame-ancestors 'none'; sandbox")
            #expect(try await http.send(.get, "/v1/kv/page").headers[.contentSecurityPolicy] == nil)
        }
    }
}
