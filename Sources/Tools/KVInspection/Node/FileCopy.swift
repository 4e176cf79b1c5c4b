import KVEnvironment

/// The ancestors of a path, nearest first; for a relative path, the list continues with `..` components.
func directories(above path: String, countMax: Int) -> [String] {
    var found = [parentDirectory(of: path)]
    while found.count < countMax, let last = found.last, last != "/" {
        let isRelativeTop = last == "." || fileName(of: last) == ".."
        found.append(isRelativeTop ? last + "/.." : parentDirectory(of: last))
    }
    return found
}

extension FileSystem {
    /// Creates a tool's output directory.
    ///
    /// - Throws: if the directory is not empty, or is inside a data directory, where a node would delete it at startup.
    func makeNewDirectory(_ directory: String) throws(ToolFailure) {
        for above in directories(above: directory, countMax: 8) where exists(above + "/node.yaml") {
            throw ToolFailure(
                .usage,
                "\(directory) is inside the data directory of a node (\(above)); choose a directory outside it"
            )
        }
        do throws(FileError) {
            if exists(directory) {
                let names = try list(directory)
                guard names.isEmpty else {
                    throw FileError(.create, path: directory, reason: .exists)
                }
            }
            try createDurableDirectory(directory)
        } catch {
            if error.reason == .exists {
                throw ToolFailure(.inputOutput, "\(directory) exists and is not empty; choose a new directory")
            }
            throw ToolFailure(.inputOutput, "\(error)")
        }
    }
}
