/// A category of Redis's ACL rules; see `DescribedCommand.categories` for the commands that it covers.
enum ACLCategory: String {
    case keyspace, string, hash, list, set, sortedset, bitmap
    case hyperloglog, geo, stream
    case read, write, fast, slow, blocking
    case admin, dangerous, connection, transaction, scripting, pubsub

    /// Whether this category's commands also belong to the `read` or `write` category, depending on each command's
    /// flags.
    var isAboutData: Bool {
        switch self {
        case .keyspace, .string, .hash, .list, .set, .sortedset, .bitmap: true
        case .hyperloglog, .geo, .stream: true
        case .read, .write, .fast, .slow, .blocking, .admin, .dangerous, .connection, .transaction, .scripting, .pubsub:
            false
        }
    }
}
