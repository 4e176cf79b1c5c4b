import Glibc
import KVBase

/// Collects one page of a folder's files in the byte order of their names, and enters only folders that can contribute.
struct FolderListing {
    private let root: String
    private let prefix: String
    private let start: String
    private let countMax: Int
    private var page = ObjectPage(objects: [], isTruncated: false)

    init(root: String, prefix: String, start: String, countMax: Int) {
        self.root = root
        self.prefix = prefix
        self.start = start
        self.countMax = countMax
    }

    mutating func read() throws -> ObjectPage {
        try visit(prefix.lastIndex(of: "/").map { String(prefix[...$0]) } ?? "")
        return page
    }

    /// Visits a folder, whose name is empty or ends with a slash.
    private mutating func visit(_ folder: String) throws {
        // Append a slash to each folder's name, so that the folder sorts where the full names of its files do.
        let names = (try SystemCalls.entries(of: "\(root)/\(folder)") ?? []).compactMap { entry -> String? in
            let name = folder + entry.name + (entry.isFolder ? "/" : "")
            let isWanted = name.hasPrefix(prefix) && (name > start || (entry.isFolder && start.hasPrefix(name)))
            return isWanted && ObjectName.isValid(folder + entry.name) ? name : nil
        }
        for name in names.ordered() where !page.isTruncated {
            if name.hasSuffix("/") {
                try visit(name)
            } else if let status = try SystemCalls.status(of: "\(root)/\(name)"), status.isRegular {
                page.isTruncated = page.objects.count == countMax
                if !page.isTruncated { page.objects.append(StoredObject(name: name, size: UInt64(status.st_size))) }
            }
        }
    }
}
