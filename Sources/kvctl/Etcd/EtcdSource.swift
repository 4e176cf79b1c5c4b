import FoundationEssentials
import KVEtcd

/// Reads the keys and leases of an etcd through its JSON gateway, with logins and retries.
actor EtcdSource: EtcdImportSource {
    typealias Answer = (status: Int, body: [UInt8])
    typealias Login = (name: String, password: String)
    typealias Transport = @Sendable (_ path: String, _ body: [UInt8], _ token: String?) async throws -> Answer

    struct AnswerTooLarge: Error, CustomStringConvertible {
        var description: String { "an answer of the source is too large; delete its largest key, and import again" }
    }

    /// etcd builds a page in memory, and limits it only by the number of keys.
    private static let pageKeysMax = 1_000
    private static let pageBytes = 8 << 20

    /// The login in use, followed by those to try if the source rejects it.
    private var logins: [Login]
    private let patience: Duration
    private let transport: Transport
    private var token: String?
    private var pageKeys = 16
    /// The start of the next page.
    private var start: [UInt8] = [0]
    /// Until the source has answered once, a failure to connect means a wrong option, and is not retried.
    private var hasAnswered = false

    init(logins: [Login], patience: Duration, _ transport: @escaping Transport) {
        (self.logins, self.patience, self.transport) = (logins, patience, transport)
    }

    func state() async throws -> (revision: Int64, keyCount: Int64) {
        let answer: RangeResponse = try await call("/v3/kv/range", RangeRequest(countOnly: true))
        return (answer.header.revision.value, answer.count?.value ?? 0)
    }

    func nextPage(at revision: Int64) async throws -> EtcdImportPage {
        let answer: RangeResponse
        do {
            answer = try await call("/v3/kv/range", RangeRequest(key: Data(start), limit: pageKeys, revision: revision))
        } catch is AnswerTooLarge where pageKeys > 1 {
            pageKeys = max(1, pageKeys / 16)
            return try await nextPage(at: revision)
        }
        let keys = answer.kvs?.map(\.imported) ?? []
        let bytes = keys.reduce(1) { $0 + $1.byteCount }
        pageKeys = max(1, min(Self.pageKeysMax, 2 * pageKeys, keys.count * Self.pageBytes / bytes))
        let next = answer.more == true ? keys.last.map { $0.put.key + [0] } : nil
        start = next ?? start
        return EtcdImportPage(keys: keys, isLast: next == nil, latestRevision: answer.header.revision.value)
    }

    func leaseIDs() async throws -> [Int64] {
        let answer: LeasesResponse = try await call("/v3/lease/leases", [String: String]())
        return answer.leases?.compactMap { $0["ID"]?.value } ?? []
    }

    func lease(_ id: Int64) async throws -> EtcdImportStep.Lease? {
        let answer: TimeToLiveResponse = try await call("/v3/lease/timetolive", ["ID": "\(id)"])
        return answer.grantedTTL.flatMap { $0.value > 0 ? .init(id: id, seconds: $0.value) : nil }
    }

    // MARK: Calls

    private func call<Response: Decodable>(_ path: String, _ request: some Encodable) async throws -> Response {
        let deadline = ContinuousClock.now + patience
        var pause = Duration.milliseconds(20)
        while true {
            do {
                if let login = logins.first, token == nil {
                    let credentials = ["name": login.name, "password": login.password]
                    token = (try await send("/v3/auth/authenticate", credentials) as LoginResponse).token
                    logins = [login]
                }
                return try await send(path, request)
            } catch let refusal as Refusal where refusal.isAboutPassword && logins.count > 1 {
                logins.removeFirst()
            } catch let refusal as Refusal {
                guard refusal.mayPass || (refusal.isAboutToken && !logins.isEmpty), ContinuousClock.now < deadline
                else { throw refusal.failure }
                if refusal.isAboutToken { token = nil }
            } catch let failure as CtlFailure where failure.exit == .cannotConnect {
                guard hasAnswered, ContinuousClock.now < deadline else { throw failure }
            }
            try await Task.sleep(for: pause)
            pause = min(pause * 2, .seconds(1))
        }
    }

    private func send<Response: Decodable>(_ path: String, _ request: some Encodable) async throws -> Response {
        let (encoder, decoder) = (JSONEncoder(), JSONDecoder())
        (encoder.keyEncodingStrategy, encoder.outputFormatting) = (.convertToSnakeCase, .withoutEscapingSlashes)
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let (status, body) = try await transport(path, Array(encoder.encode(request)), token)
        hasAnswered = true
        if status == 200, let response = try? decoder.decode(Response.self, from: Data(body)) { return response }
        // A successful answer is not quoted, because it may hold secrets.
        let line =
            status == 200
            ? "not in etcd's format" : String(decoding: body.prefix(200).prefix { $0 >= 32 }, as: UTF8.self)
        let message = (try? decoder.decode(ErrorResponse.self, from: Data(body)))?.message ?? line
        if message.contains("larger than max") { throw AnswerTooLarge() }
        throw Refusal(status: status, message: message)
    }
}

/// An answer of the source other than the expected one.
private struct Refusal: Error {
    let status: Int
    let message: String

    var mayPass: Bool { [408, 429, 500, 502, 503, 504].contains(status) }

    /// Whether the token has expired, or the member that issued it has restarted.
    var isAboutToken: Bool { mentions("invalid auth token", "revision of auth store is old") }

    var isAboutPassword: Bool { mentions("authentication failed") }

    var failure: CtlFailure {
        let (exit, remedy): (CtlExit, String) =
            if mentions("CommonName") {
                (.notAuthorised, "pass a certificate without a common name, and log in with --from-user")
            } else if mentions("authentication is not enabled") {
                (.notAuthorised, "leave out --from-user and --from-password-file")
            } else if status == 401 || status == 403 || mentions("authentication failed", "user name is empty") {
                (.notAuthorised, "pass --from-user and --from-password-file for a user with the role root")
            } else if mentions("compacted") {
                (.error, "stop the source's writers and its compaction, and import again")
            } else if mayPass {
                (.error, "check the source with 'etcdctl endpoint health', or raise --give-up-after")
            } else {
                (.error, "check that --from is a client URL of etcd 3.4 or later, with --enable-grpc-gateway")
            }
        let code = exit == .error ? "import_failed" : "not_authorised"
        return CtlFailure(exit, code, "cannot read the source: HTTP \(status): \(message); \(remedy)")
    }

    private func mentions(_ texts: String...) -> Bool { texts.contains { message.contains($0) } }
}

// MARK: The gateway's messages, which leave out fields that are zero or empty

/// A 64-bit number, which the gateway writes as a string.
private struct Number: Decodable {
    let value: Int64

    init(from decoder: any Decoder) throws { value = try (try? Int64(String(from: decoder))) ?? Int64(from: decoder) }
}

private struct RangeRequest: Encodable {
    var key = Data([0])
    var rangeEnd = Data([0])
    var limit = 0
    var revision: Int64 = 0
    var countOnly = false
}

private struct RangeResponse: Decodable {
    struct Header: Decodable {
        let revision: Number
    }

    struct KeyValue: Decodable {
        let key: Data
        let value: Data?
        let createRevision: Number
        let modRevision: Number
        let version: Number
        let lease: Number?

        var imported: EtcdImportStep.Key {
            let put = EtcdPut(Array(key), Array(value ?? Data()), lease: lease?.value ?? 0)
            return .init(
                put,
                createRevision: createRevision.value,
                modRevision: modRevision.value,
                version: version.value
            )
        }
    }

    let header: Header
    let kvs: [KeyValue]?
    let more: Bool?
    let count: Number?
}

private struct LeasesResponse: Decodable {
    let leases: [[String: Number]]?
}

private struct TimeToLiveResponse: Decodable {
    let grantedTTL: Number?
}

private struct LoginResponse: Decodable {
    let token: String
}

private struct ErrorResponse: Decodable {
    let message: String
}
