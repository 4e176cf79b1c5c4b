import KVEnvironment
import KVObjectStore

/// Why a listed object is of no use to a restore.
enum Flaw: Sendable {
    case damaged
    case unreadable

    /// The message for an operator.
    func text(of name: ArchiveName) -> String {
        switch self {
        case .damaged: "\(name) is damaged"
        case .unreadable: "\(name) cannot be read: restore it from its archive storage class, or check its permissions"
        }
    }
}

/// Finds the flaws of the objects in a listing.
struct ObjectFlaws: Sendable {
    struct Entry: Sendable {
        let name: ArchiveName
        let object: StoredObject
        var flaw: Flaw?
    }

    private static let parallelChecks = 8

    /// The flaws that reading has revealed, by the objects' names.
    var known: [String: Flaw] = [:]
    /// Whether to try archived objects; a caller that reads the objects anyway need not.
    var triesArchived = false

    /// The objects of a page that have kv's names.
    func entries(of page: [StoredObject], in store: any ObjectStore) async throws -> [Entry] {
        var entries = page.compactMap { object in
            ArchiveName(object.name).map {
                Entry(name: $0, object: object, flaw: object.size == $0.size ? known[object.name] : .damaged)
            }
        }
        let archived = entries.indices.filter { triesArchived && entries[$0].object.isArchived }
        let verdicts = try await Self.areUnreadable(archived.map { entries[$0].name }, in: store)
        for (index, isUnreadable) in zip(archived, verdicts) where isUnreadable { entries[index].flaw = .unreadable }
        return entries
    }

    /// An operator can make archived objects readable, and the listing does not show that.
    ///
    /// A log has too many objects to try each. If the first and the last agree, they stand for those in between.
    private static func areUnreadable(_ names: [ArchiveName], in store: any ObjectStore) async throws -> [Bool] {
        guard let first = names.first, let last = names.last else { return [] }
        let verdict = try await store.isUnreadable(first)
        if try await store.isUnreadable(last) == verdict { return names.map { _ in verdict } }
        return try await names.map(inParallel: parallelChecks) { try await store.isUnreadable($0) }
    }
}
