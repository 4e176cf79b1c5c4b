import CConsole
import HTTPTypes
import Hummingbird
import KVHTTP
import NIOCore

/// Serves the console's page at `/`, and its other files under `/console/`.
///
/// The files contain no user data, so they need no login. See docs/use/console.md.
enum ConsoleFiles {
    static let folder = "/console/"
    private static let page = "index.html"

    /// The console's Content Security Policy.
    ///
    /// The page may load only its own files and contact only the node that served it. Trusted Types prevent strings
    /// from being interpreted as markup or code.
    static let policy =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none';"
        + " form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

    private static let contentTypes = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8", "js": "text/javascript; charset=utf-8",
        "svg": "image/svg+xml",
    ]

    /// The contents by file name.
    static let all: [String: ByteBuffer] = {
        var files: [String: ByteBuffer] = [:]
        while let file = kv_console_file_at(files.count)?.pointee {
            // SAFETY: the table is constant, and `count` is the size of the array.
            let bytes = UnsafeRawBufferPointer(start: file.bytes, count: file.count)
            files[String(cString: file.name)] = ByteBuffer(bytes: bytes)
        }
        return files
    }()

    /// The addition to an error at a path where people look for the console; empty for other paths.
    static func hint(at path: some StringProtocol) -> String {
        ["/", "/console", folder, folder + page].contains(String(path)) ? "; for the console, open / in a browser" : ""
    }

    /// Responds with the requested console file; nil if there is none.
    ///
    /// At `/`, only browsers get the console. Other clients still get an error response, because they may depend on
    /// that behavior.
    static func response(to request: Request, path: String) -> Response? {
        guard request.method == .get || request.method == .head else { return nil }
        let name: String
        if path == "/" {
            guard request.isFromBrowser, request.headers[.accept]?.contains("text/html") == true else { return nil }
            name = page
        } else {
            guard path.hasPrefix(folder), path != folder + page else { return nil }
            name = String(path.dropFirst(folder.count))
        }
        guard let bytes = all[name], let type = name.split(separator: ".").last.flatMap({ contentTypes[String($0)] })
        else { return nil }
        let headers: HTTPFields = [
            .contentType: type, .contentSecurityPolicy: policy, .field("referrer-policy"): "same-origin",
            .field("cross-origin-opener-policy"): "same-origin",
        ]
        let response = Response(status: .ok, headers: headers, body: ResponseBody(byteBuffer: bytes))
        return request.method == .head ? response.withoutBody : response
    }
}
