/// A raw HTTP/1 error response, for a connection whose request is not decoded.
package func httpRefusal(
    _ body: String,
    contentType: String = "text/plain; charset=utf-8",
    status: String = "400 Bad Request"
) -> String {
    "HTTP/1.1 \(status)\r\nContent-Type: \(contentType)\r\nContent-Length: \(body.utf8.count)\r\n"
        + "Cache-Control: no-store\r\nDate: \(httpDate())\r\nConnection: close\r\n\r\n\(body)"
}
