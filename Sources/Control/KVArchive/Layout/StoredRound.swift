/// A round of log shipping, as a listing shows it.
struct StoredRound: Sendable {
    let stamp: Stamp
    /// Nil if the round was abandoned, or its mark was deleted.
    private(set) var mark: (name: ArchiveName, link: ArchiveName.Link)?
    private(set) var objects: [ArchiveName] = []
    /// Describes an object that has a flaw.
    private(set) var problem: String?

    init(stamp: Stamp) { self.stamp = stamp }

    mutating func add(_ name: ArchiveName, flaw: Flaw?) {
        if case .mark(let link) = name.content { mark = (name, link) } else { objects.append(name) }
        if let flaw { problem = flaw.text(of: name) }
    }

    /// The round's link, if nothing of the round is missing or damaged.
    var link: ArchiveName.Link? { problem == nil && objects.count == mark?.link.objectCount ? mark?.link : nil }

    var bytes: UInt64 { objects.reduce(mark?.name.size ?? 0) { $0 &+ $1.size } }
}
