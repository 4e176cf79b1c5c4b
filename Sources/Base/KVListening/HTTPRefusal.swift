/// A raw HTTP/1 error response, for an HTTP client that connected to another protocol's port.
package func httpRefusal(_ body: String, contentType: String = "text/plain; charset=utf-8") -> String {
    "HTTP/1.1 400 Bad Request\r\nContent-Type: \(contentType)\r\nContent-Length: \(body.utf8.count)\r\n"
        + "Cache-Control: no-store\r\nDate: \(httpDate())\r\nConnection: close\r\n\r\n\(body)"
}
