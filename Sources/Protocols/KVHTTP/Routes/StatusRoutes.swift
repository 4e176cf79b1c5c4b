import Hummingbird
import KVBase
import KVJSON
import KVRequests
import KVService

extension HTTPServerContext {
    func digest() async throws(HTTPFailure) -> Response {
        let digests = try await serve { service throws(ServiceError) in try await service.digest() }
        return json(.ok, fields: ["digests": digests.map(\.report)])
    }

    /// Responds with 200 if the node is ready, or with 503 and the reasons.
    func health() async -> Response {
        let status = await service.status()
        var json = JSONText()
        json.object {
            $0.field("ready", status.isReady)
            $0.key("alarms")
            $0.array(isKnown ? status.alarms : []) { $0.string($1) }
        }
        var response = self.json(status.isReady ? .ok : .serviceUnavailable, json.text)
        if !status.isReady { response.headers[.retryAfter] = "1" }
        return response
    }
}
