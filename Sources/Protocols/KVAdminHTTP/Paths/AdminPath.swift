import HTTPTypes
import KVAdminModel
import KVBase
import KVHTTP
import KVRequests
import KVService

/// A path under `/admin/v1`, with the rows of `AdminOperations` that serve it.
struct AdminPath {
    /// The labels that also cover the unknown paths below a member and a user.
    static let memberLabel = AdminOperations.table.members.remove.label
    private static let userLabel = AdminOperations.table.users.remove.label
    /// Under these first segments, an unknown parameter is reported before a wrong method or id.
    private static let queryFirst: Set<Substring> = ["members", "shards", "groups", "leadership", "placement", "stop"]

    /// The label of the request's metrics.
    let label: String
    /// The rows for all methods.
    let rows: [AdminRoute]
    private let segments: [Substring]

    /// Returns nil for an unknown path, unless it is below a member or a user.
    init?(_ path: Substring) {
        guard path.hasPrefix(AdminRoute.root) else { return nil }
        let rest = path.dropFirst(AdminRoute.root.count)
        // The id of a snapshot is the whole rest of the path.
        let splitsMax = rest.hasPrefix("snapshots/") ? 1 : Int.max
        let segments = rest.split(separator: "/", maxSplits: splitsMax, omittingEmptySubsequences: false)
        let fitting = AdminOperations.all.filter {
            $0.segments.elementsEqual(segments) { $0 == $1 || $0.hasPrefix("{") }
        }
        // A fixed path takes precedence over a path with a value.
        let fixed = fitting.filter { $0.segments == segments }
        (self.segments, rows) = (segments, fixed.isEmpty ? fitting : fixed)
        if let row = rows.first {
            label = row.label
        } else if segments[0] == "members" {
            label = Self.memberLabel
        } else if segments[0] == "users", segments.count <= 4 {
            label = Self.userLabel
        } else {
            return nil
        }
    }

    /// Splits `/admin/v1/members/{id}/relay/PATH`, which asks that member to answer `/PATH`.
    static func relayed(_ path: Substring) -> (node: String, path: Substring)? {
        let parts = path.split(separator: "/", maxSplits: 6, omittingEmptySubsequences: false)
        guard parts.count == 7, path.hasPrefix(AdminRoute.root + "members/"), parts[5] == "relay" else { return nil }
        return (String(parts[4]), "/" + parts[6])
    }

    /// Decodes and checks the segment that names a user.
    static func userName(in segment: some StringProtocol) throws(HTTPFailure) -> String {
        guard let bytes = percentDecoded(segment.utf8) else {
            throw .badRequest("invalid percent escape in the user name")
        }
        let name = String(decoding: bytes, as: UTF8.self)
        if let fault = AccessLimits.fault(ofName: name) { throw .badRequest(fault) }
        return name
    }

    func row(for method: some StringProtocol) -> AdminRoute? { rows.first { $0.method.rawValue == method } }

    /// The segments that stand in the place of the row's values, by name.
    func values(of row: AdminRoute) -> [String: String] {
        let named = zip(row.segments, segments).filter { pattern, _ in pattern.hasPrefix("{") }
        return Dictionary(uniqueKeysWithValues: named.map { (String($0.dropFirst().dropLast()), String($1)) })
    }

    /// Returns the row that answers a request.
    ///
    /// Clients may rely on the order of these checks, and on the errors below a member and a user.
    /// - Throws: 400 for an invalid member or user, 404 for an unknown path, or 405.
    func checkedRow(for method: HTTPRequest.Method, _ target: Target) throws -> AdminRoute {
        if Self.queryFirst.contains(segments[0]) { try target.check(Set(rows.flatMap(\.parameters))) }
        if label == Self.memberLabel { _ = try NodeID(parsing: String(segments[1]), "id") }
        if label == Self.userLabel { _ = try Self.userName(in: segments[1]) }
        if let row = row(for: method.rawValue) { return row }
        if label == Self.userLabel { throw HTTPFailure.notAllowed("PUT, DELETE; see docs/operations/security.md") }
        guard !rows.isEmpty else { throw HTTPFailure.notFound("unknown path '\(target.path)'") }
        throw HTTPFailure.notAllowed(rows.map(\.method.rawValue).joined(separator: ", "))
    }
}
