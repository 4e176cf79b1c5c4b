/// The value of a series in a node's metrics; nil if the series is missing.
func metric(_ series: String, of node: TestCluster.Node) -> Double? {
    // A node that does not answer shows no series.
    guard let text = try? HTTPExchange.send("GET", "/metrics", port: node.http).text else { return nil }
    let line = text.split(separator: "\n").first { $0.hasPrefix(series + " ") }
    return line.flatMap { $0.split(separator: " ").last }.flatMap { Double($0) }
}
