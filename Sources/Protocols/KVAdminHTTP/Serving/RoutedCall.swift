import FoundationEssentials
import HTTPTypes
import Hummingbird
import KVAdminModel
import KVHTTP
import KVService
import Synchronization

/// An HTTP request on its way to the handler of its row.
struct RoutedCall: AdminCall {
    private static let bodyBytesMax = 64 * 1024
    private static let bodyTimeout = Duration.seconds(5)

    let http: HTTPCall
    let record: AuditRecord
    var pathValues: [String: String] = [:]

    var service: any KeyValueService { http.service }
    var query: any QueryParameters { http.target }

    func pathValue(_ name: String) -> String { pathValues[name] ?? "" }

    func note(subject: String) { record.findings.withLock { $0.subject = subject } }

    func noteDryRun() { record.findings.withLock { $0.isDryRun = true } }

    func readBytes(max bytesMax: Int, timeout: Duration?) async throws(HTTPFailure) -> [UInt8] {
        let bytes = try await http.readBody(bytesMax: bytesMax, timeout: timeout)
        record.findings.withLock { $0.body = bytes }
        return bytes
    }

    func readOptionalBytes() async throws(HTTPFailure) -> [UInt8] {
        let headers = http.request.headers
        guard headers[.contentLength] != nil || headers[.transferEncoding] != nil else { return [] }
        return try await readBytes(max: Self.bodyBytesMax, timeout: Self.bodyTimeout)
    }

    func readBody<Body: AdminBody>(_ type: Body.Type) async throws(HTTPFailure) -> Body {
        let (bytes, empty) = (try await readOptionalBytes(), try Body(json: Array("{}".utf8)))
        guard !bytes.isEmpty else { return empty }
        if let given = try RequestFields(body: bytes) {
            try given.refuseFields(unknownTo: empty)
            if let null = given.names.first(where: given.isNull) {
                throw .badRequest("'\(null)' is null: give a value or leave it out")
            }
        }
        let body = try Body(json: bytes)
        let fields = ResponseFields(of: body).all.compactMap { name, value in value.map { "\(name)=\($0)" } }
        note(subject: fields.filter { !$0.hasPrefix("dryRun=") }.joined(separator: " "))
        if fields.contains("dryRun=true") { noteDryRun() }
        return body
    }
}

extension AdminBody {
    init(json: [UInt8]) throws(HTTPFailure) {
        do { self = try JSONDecoder().decode(Self.self, from: Data(json)) } catch {
            throw .badRequest("the body is not the expected JSON object: \(error)")
        }
    }
}
