// What `/openapi.json` answers: the interface for programs, as OpenAPI 3.1 describes one. The paths are in OpenAPIPaths.swift,
// OpenAPINodePaths.swift and OpenAPIMemberPaths.swift, one string for each kind of routes, what they share in
// OpenAPIComponents.swift.
//
// Tests hold it against a public validator, its paths against the routes, and the answers of a running server against it.

/// The description as JSON.
let openAPIDescription = """
    {
      "openapi": "3.1.0",
      "info": {
        "title": "kvnode",
        "version": "1",
        "description": "A replicated key-value store. Keys are bytes, percent-decoded once; values are bytes."
      },
      "servers": [{"url": "/"}],
      "security": [{}, {"basic": []}, {"token": []}],
      "tags": [{"name": "keys"}, {"name": "collections"}, {"name": "sessions"}, {"name": "changes"}, {"name": "node"}, {"name": "administration"}],
      "paths": {
    \(withRefusals([openAPIKeyPaths, openAPICollectionPaths, openAPISessionPaths, openAPIChangePaths, openAPINodePaths, openAPIConsolePaths, openAPIOperatorPaths, openAPIMemberPaths, openAPIPlacementPaths, openAPIUserPaths].joined(separator: ",\n")))
      },
    \(openAPIComponents)
    }
    """

/// The operations with the two answers that each may have but those that are open to everybody: 401 and 403.
private func withRefusals(_ paths: String) -> String {
    let beginning = "\"responses\": {"
    let refusals = ["401", "403"].map { " \"\($0)\": {\"$ref\": \"#/components/responses/Error\"}," }.joined()
    var text = ""
    var isOpen = false
    for (number, piece) in paths.split(separator: beginning, omittingEmptySubsequences: false).enumerated() {
        if number > 0 { text += beginning + (isOpen ? "" : refusals) }
        text += piece
        // The last path that begins in this piece is that of the next operation.
        let begun = piece.split(separator: "\n").last { $0.drop { $0 == " " }.hasPrefix("\"/") }
        if let begun { isOpen = HTTPServerContext.openPaths.contains { begun.contains("\"\($0)\"") } }
    }
    return text
}
