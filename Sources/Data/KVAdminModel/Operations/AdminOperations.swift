/// The table of all administrative operations, by topic.
///
/// Each property of a topic is one row. A key path names it, such as `\.shards.split`. The node's routes, permission
/// checks, metric labels and audit sentences follow from the rows, and so do the client's requests.
package struct AdminOperations: Sendable {
    package typealias Row<Request, Response: Codable & Sendable> = KeyPath<
        AdminOperations, AdminOperation<Request, Response>
    >

    package static let table = AdminOperations()
    /// All rows, in the order of their declarations.
    package static let all: [AdminRoute] = Mirror(reflecting: table).children.flatMap { topic in
        Mirror(reflecting: topic.value).children.compactMap { $0.value as? AdminRoute }
    }

    package let members = MemberOperations()
    package let shards = ShardOperations()
    package let placement = PlacementOperations()
    package let zones = ZoneOperations()
    package let users = UserOperations()
    package let backups = BackupOperations()
    package let node = NodeOperations()
    package let data = DataOperations()
}
