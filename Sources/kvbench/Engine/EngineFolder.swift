import FoundationEssentials

/// The directory that fill workloads empty: only one that a benchmark made, so that a wrong `--db` costs nobody his data.
struct EngineFolder {
    let path: String

    /// An empty file that says whose the directory is.
    private static let mark = ".kvbench"

    /// Notes that a benchmark made the directory.
    func claim() throws {
        guard FileManager.default.createFile(atPath: path + "/" + Self.mark, contents: nil) else {
            throw BenchmarkError("cannot write to \(path)")
        }
    }

    /// Removes the directory with all that is in it.
    ///
    /// - Throws: where something is in it and no benchmark made it.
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
