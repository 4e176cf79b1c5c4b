/// A category of Redis's ACL rules, as COMMAND reports it.
///
/// Access control does not use categories.
enum ACLCategory: String {
    case keyspace, string, hash, list, set, sortedset, bitmap
    case read, write, fast, slow
    case admin, dangerous, connection, transaction, scripting

    /// Whether commands of this category are also `read` or `write`, according to their flags.
    var isAboutData: Bool {
        switch self {
        case .keyspace, .string, .hash, .list, .set, .sortedset, .bitmap: true
        case .read, .write, .fast, .slow, .admin, .dangerous, .connection, .transaction, .scripting: false
        }
    }
}
