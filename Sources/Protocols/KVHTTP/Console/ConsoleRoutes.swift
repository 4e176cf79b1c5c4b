import HTTPTypes
import Hummingbird

extension HTTPServerContext {
    /// Runs one of the console's routes; nil if the path does not match one.
    func consoleRoute(
        _ request: Request,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response? {
        guard let found = Endpoint(rawValue: String(target.path)),
            [.overview, .traffic, .events, .browse, .login].contains(found)
        else { return nil }
        endpoint = found
        switch (found, request.method) {
        case (.overview, .get): return try await overview(target)
        case (.traffic, .get): return try await traffic(target)
        case (.events, .get): return try await events(target)
        case (.browse, .get): return try await browse(target)
        case (.login, .post): return try await logIn(request, target)
        case (.login, .delete): return try await logOut(request, target)
        default: throw notAllowed(found == .login ? "POST, DELETE" : "GET")
        }
    }
}
