package import KVRequests

// ACL rules name Redis commands, so each request of HTTP and gRPC counts as one or more of them.
// docs/design/core.md has the table.

extension Request {
    /// Why a user with selectors may not send this request over HTTP or gRPC; nil if it may.
    package func refusal(to principal: Principal, by permit: Permit) -> ServiceError? {
        switch body {
        case .transaction(let inner):
            guard let requests = try? Request.requests(ofTransaction: inner) else { return .keyDenied }
            return requests.lazy.compactMap { $0.refusal(to: principal, by: permit) }.first
        case .inSession(_, let inner), .once(_, _, let inner), .across(let inner), .coordinated(let inner):
            if case .inSession = body, !permit.allows("kv.session") { return .commandDenied(["kv.session"]) }
            guard let request = try? Request(inner, from: .logged) else { return .keyDenied }
            return request.refusal(to: principal, by: permit)
        default:
            guard let names = commandNames else { return .keyDenied }
            guard let part = permit.part(allowing: names) else { return .commandDenied(names) }
            return isAllowed(to: principal.limited(to: part)) ? nil : .keyDenied
        }
    }

    /// The Redis commands that this request counts as; nil if neither HTTP nor gRPC sends such a request.
    private var commandNames: [String]? {
        switch body {
        case .get: ["get"]
        case .head, .check: ["exists"]
        case .put: ["set"]
        case .delete: [flags.contains(.returnPrevious) ? "getdel" : "del"]
        case .expire: ["expire"]
        case .increment: ["incrby"]
        case .append: ["append"]
        case .collection(let collection): collection.commandNames
        case .openSession, .keepSession, .endSession: ["kv.session"]
        // The rest of a long reply belongs to a request that was allowed.
        case .readOn: []
        default: nil
        }
    }
}

extension CollectionRequest {
    fileprivate var commandNames: [String]? {
        if command == .page { return ["dump"] }
        if command == .getRange { return ["get"] }
        guard command == .load || command == .xload else { return [command.name] }
        // The arguments start with the key, the type and the mode; see `CollectionLoad`.
        let words = arguments.dropFirst().prefix(2).map { String(decoding: $0, as: UTF8.self) }
        guard words.count == 2, let adding = ValueType(name: words[0])?.commands.add?.name else { return nil }
        return words[1] == CollectionLoad.Mode.replace.rawValue ? ["del", adding] : [adding]
    }
}

extension ServiceError {
    package static let keyDenied = ServiceError(
        .permissionDenied,
        "this user lacks permission for a key in the request"
    )

    /// The error for a request that counts as these Redis commands, which no selector allows.
    package static func commandDenied(_ names: [String]) -> ServiceError {
        let commands = names.map { $0.uppercased() }.joined(separator: " and ")
        return ServiceError(.permissionDenied, "this request counts as \(commands), which the user's ACL rules forbid")
    }
}
