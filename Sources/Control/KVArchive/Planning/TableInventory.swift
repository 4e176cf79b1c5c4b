/// The tablets' files at a destination, and the rules for sharing and deleting them.
///
/// Two rules keep one director from deleting a file that another is about to use, without relying on clocks:
///
/// 1. A file is deleted only if it is not newer than the newest backup, and no retained backup uses it.
/// 2. A new backup shares only the files that the newest backup uses, and those left by an unfinished later backup.
struct TableInventory: Sendable {
    private struct Item {
        let flaw: Flaw?
        /// An archived file is not shared even if it is readable now, because its readable copy expires.
        let isSharable: Bool
        var newestUser: Stamp?
    }

    private var items: [ArchiveName: Item] = [:]
    /// The newest backup, whether or not it is intact.
    var newestBackup: Stamp?

    mutating func add(_ name: ArchiveName, flaw: Flaw?, isArchived: Bool = false) {
        items[name] = Item(flaw: flaw, isSharable: flaw == nil && !isArchived)
    }

    /// Records that a backup uses a file, and returns what is wrong with the file; call it for older backups first.
    mutating func use(_ name: ArchiveName, by backup: Stamp) -> String? {
        items[name]?.newestUser = backup
        guard let item = items[name] else { return "\(name) is missing" }
        return item.flaw?.text(of: name)
    }

    /// The files that a new backup may share.
    var sharable: [ArchiveName.Content: ArchiveName] {
        var found: [ArchiveName.Content: ArchiveName] = [:]
        for (name, item) in items where item.isSharable && (item.newestUser == newestBackup || !isSettled(name)) {
            if name.stamp >= found[name.content]?.stamp ?? name.stamp { found[name.content] = name }
        }
        return found
    }

    /// The files that can be deleted if the backups from `oldestKept` on are kept.
    func unused(keeping oldestKept: Stamp) -> [ArchiveName] {
        items.filter { name, item in isSettled(name) && item.newestUser.map { $0 < oldestKept } ?? true }.map(\.key)
    }

    private func isSettled(_ name: ArchiveName) -> Bool { newestBackup.map { name.stamp <= $0 } ?? false }
}
