/// The answer of HTTP/1 on a port that speaks something else, in bytes as they go over the connection.
package func httpRefusal(_ body: String, contentType: String = "text/plain; charset=utf-8") -> String {
    "HTTP/1.1 400 Bad Request\r\nContent-Type: \(contentType)\r\nContent-Length: \(body.utf8.count)\r\n"
        + "Cache-Control: no-store\r\nDate: \(httpDate())\r\nConnection: close\r\n\r\n\(body)"
}
