import FoundationEssentials

/// The benchmark's directory.
///
/// Fill workloads empty it only if kvbench created it, so a wrong `--db` destroys no data.
struct EngineFolder {
    let path: String

    /// An empty file that marks the directory as kvbench's.
    private static let mark = ".kvbench"

    /// Creates the marker file that identifies the directory as one that kvbench created.
    func claim() throws {
        guard FileManager.default.createFile(atPath: path + "/" + Self.mark, contents: nil) else {
            throw BenchmarkError("cannot write to \(path)")
        }
    }

    /// Removes the directory and its contents.
    ///
    /// - Throws: if it is not empty and kvbench did not create it.
    func removeOwn() throws {
        guard FileManager.default.fileExists(atPath: path) else { return }
        let names = try FileManager.default.contentsOfDirectory(atPath: path)
        guard names.isEmpty || names.contains(Self.mark) else {
            let some = names.sorted().prefix(3).joined(separator: ", ")
            throw BenchmarkError(
                "\(path) holds files that kvbench did not create (\(some)), and this workload would remove them; choose a new directory"
            )
        }
        try FileManager.default.removeItem(atPath: path)
    }
}
