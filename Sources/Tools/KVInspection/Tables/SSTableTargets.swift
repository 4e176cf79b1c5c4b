import KVCollections
import KVEnvironment
import KVLog
import KVReplication
import KVStorage

/// A table as a command looks at it.
struct SSTableLook {
    let path: String
    /// Nil where it cannot be opened.
    let inspector: SSTableInspector?
    /// What the manifest says of it; nil where no manifest names it.
    let expected: InspectedSSTable?
    /// Whether the manifest names it; nil where there is no manifest, or a damaged one that does not name it as far as it reads.
    let isLive: Bool?
    var failure: InspectionFinding?

    var level: Int? { expected?.level }

    /// What is wrong with it so far.
    var findings: [InspectionFinding] {
        var findings = inspector?.findings ?? []
        if let failure { findings.append(failure) }
        return findings.map { finding in
            var finding = finding
            finding.level = level
            finding.isLive = isLive
            return finding
        }
    }
}

/// What a command was pointed at: tables by themselves, or whole tablets.
struct SSTableTarget {
    /// The tablet's directory; nil for a table by itself.
    let directory: String?
    /// The tablet's manifest; nil for a table by itself.
    let manifest: ManifestReport?
    let tables: [SSTableLook]

    var findings: [InspectionFinding] { (manifest?.findings ?? []) + tables.flatMap(\.findings) }
    var tornTails: [String] { manifest?.tornTail.map { ["\($0)"] } ?? [] }
    var inspectors: [SSTableInspector] { tables.compactMap(\.inspector) }

    /// Whether readers take the entry for absent: it expired by the last time that the tablet's tables know of.
    ///
    /// A table by itself knows of none.
    func hasExpired(_ entry: InspectedEntry, isRaw: Bool = false) -> Bool {
        guard let time = manifest?.mark.loggedTime else { return false }
        return StoredRow(key: entry.key, value: entry.value, isRaw: isRaw).keyRow?.isExpired(at: time) ?? false
    }
}

/// Finds out what paths on a command line stand for.
struct Paths {
    let fileSystem: any FileSystem

    /// How deep tablets are looked for below a directory: data/groups/1/0-1-1 is three.
    private static let depthMax = 4

    func isDirectory(_ path: String) -> Bool {
        // What can be listed is one.
        (try? fileSystem.list(path)) != nil
    }

    /// The tables and tablets that the paths name.
    func targets(_ paths: [String]) throws(ToolFailure) -> [SSTableTarget] {
        guard !paths.isEmpty else {
            throw ToolFailure(.usage, "specify a table file, a tablet directory, or a directory that contains tablets")
        }
        var targets: [SSTableTarget] = []
        var known: Set<String> = []
        for path in paths.map(Self.trimmed) {
            try check(path)
            if !isDirectory(path), let directory = try tablet(ofFile: path) {
                if known.insert(directory).inserted { targets.append(tablet(directory)) }
            } else if isDirectory(path) {
                let found = search(path)
                guard !found.tablets.isEmpty || !found.failures.isEmpty else {
                    throw ToolFailure(.inputOutput, "\(path): no tablet found in this directory or below it")
                }
                targets += found.tablets.filter { known.insert($0).inserted }.map { tablet($0) }
                if !found.failures.isEmpty {
                    targets.append(SSTableTarget(directory: nil, manifest: nil, tables: found.failures))
                }
            } else {
                targets.append(table(path))
            }
        }
        return targets
    }

    /// The tablet that a file tells about which is no table: people name all files of a directory.
    ///
    /// - Throws: `usage` for what another tool reads.
    private func tablet(ofFile path: String) throws(ToolFailure) -> String? {
        let name = fileName(of: path)
        if LogFormat.segmentNumber(name) != nil {
            throw ToolFailure(.usage, "\(path) is a log segment, not a table; use: walreplay verify \(path)")
        }
        if name == "node.yaml" || name == "MANIFEST" {
            throw ToolFailure(
                .usage,
                "\(path) belongs to a node, not to a tablet; use: walreplay verify DATA_DIRECTORY"
            )
        }
        return name == "CURRENT" || name.hasPrefix("MANIFEST-") ? parentDirectory(of: path) : nil
    }

    /// Fails where there is nothing at `path`, or it may not be read.
    func check(_ path: String) throws(ToolFailure) {
        do throws(FileError) {
            _ = try fileSystem.list(path)
        } catch {
            guard error.reason == .permission || !fileSystem.exists(path) else { return }
            throw ToolFailure(.inputOutput, "\(error)")
        }
    }

    static func trimmed(_ path: String) -> String {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path
    }

    /// The tablets in `directory` or below it, and what kept others from being found.
    func search(_ directory: String) -> (tablets: [String], failures: [SSTableLook]) {
        var failures: [SSTableLook] = []
        let found = tablets(in: directory, depth: 0, &failures)
        return (found, failures + missingTablets(in: directory))
    }

    private func tablets(in directory: String, depth: Int, _ failures: inout [SSTableLook]) -> [String] {
        if ManifestInspection.isTablet(fileSystem, directory) { return [directory] }
        guard depth < Self.depthMax, !GroupDirectory(fileSystem, directory).isGone else { return [] }
        let names: [String]
        do throws(FileError) { names = try fileSystem.list(directory) } catch {
            // A file cannot be listed either; nobody knows what is in a directory that may not be.
            if error.reason == .permission || error.reason == .inputOutput {
                let failure = InspectionFinding(
                    unreadable: directory,
                    "\(error); any tablets in this directory were skipped"
                )
                failures.append(
                    SSTableLook(path: directory, inspector: nil, expected: nil, isLive: nil, failure: failure)
                )
            }
            return []
        }
        return names.flatMap { tablets(in: directory + "/" + $0, depth: depth + 1, &failures) }
    }

    /// The tablets that the groups of a node name and that are not there.
    private func missingTablets(in data: String) -> [SSTableLook] {
        guard isDataDirectory(data) else { return [] }
        // What cannot be listed was told above.
        let groups = ((try? fileSystem.list(data + "/groups")) ?? []).map { data + "/groups/" + $0 }
        return groups.flatMap { group -> [SSTableLook] in
            // Before the first cut the log holds all of a tablet, which may not be made yet.
            guard fileSystem.exists(group + "/MANIFEST"),
                let state = GroupManifestInspection.read(fileSystem, group).state, state.truncatedIndex > 0
            else { return [] }
            return state.tablets.map { group + "/" + $0.directory }.filter { !fileSystem.exists($0) }.map { path in
                let failure = InspectionFinding(file: path, offset: 0, length: 0, what: "the tablet is missing")
                return SSTableLook(path: path, inspector: nil, expected: nil, isLive: true, failure: failure)
            }
        }
    }

    func tablet(_ directory: String) -> SSTableTarget {
        let manifest = ManifestInspection.read(fileSystem, directory)
        var tables = manifest.tables.map { look($0.path, $0, isLive: true, manifest) }
        if !manifest.findings.isEmpty {
            // What does not read of the manifest may have named any other table.
            let named = Set(manifest.tables.map(\.name))
            for name in (try? fileSystem.list(directory)) ?? [] where name.hasSuffix(".sst") && !named.contains(name) {
                tables.append(look(directory + "/" + name, nil, isLive: nil, manifest))
            }
        }
        return SSTableTarget(directory: directory, manifest: manifest, tables: tables)
    }

    private func table(_ path: String) -> SSTableTarget {
        let directory = parentDirectory(of: path)
        let manifest = ManifestInspection.read(fileSystem, directory)
        guard manifest.path != nil, !manifest.edits.isEmpty else {
            return SSTableTarget(directory: nil, manifest: nil, tables: [look(path, nil, isLive: nil, manifest)])
        }
        let name = fileName(of: path)
        let known = manifest.tables.first { $0.name == name }
        let isLive: Bool? = known == nil && !manifest.findings.isEmpty ? nil : known != nil
        return SSTableTarget(directory: nil, manifest: nil, tables: [look(path, known, isLive: isLive, manifest)])
    }

    private func look(
        _ path: String,
        _ expected: InspectedSSTable?,
        isLive: Bool?,
        _ manifest: ManifestReport
    ) -> SSTableLook {
        do throws(FileError) {
            let inspector = try SSTableInspector(fileSystem, path: path, expected: expected)
            return SSTableLook(path: path, inspector: inspector, expected: expected, isLive: isLive)
        } catch {
            var finding = InspectionFinding(unreadable: path, "\(error)")
            if error.reason == .notFound, let expected {
                finding = InspectionFinding(file: path, offset: 0, length: expected.size, what: "the file is missing")
                finding.lost = manifest.loss(of: expected)
            }
            return SSTableLook(path: path, inspector: nil, expected: expected, isLive: isLive, failure: finding)
        }
    }
}

extension [InspectionFinding] {
    /// The findings with what to do next, where nothing better is known.
    func advised() -> [InspectionFinding] {
        map { finding in
            var finding = finding
            if finding.next == nil { finding.next = Self.advice(finding) }
            return finding
        }
    }

    private static func advice(_ finding: InspectionFinding) -> String {
        if finding.isInputOutput {
            return "check permissions and the disk (dmesg, smartctl), and run the command again"
        }
        let directory = parentDirectory(of: finding.file)
        if finding.isLive == false {
            return "nothing: the file is not live, and is removed when the tablet is next opened"
        }
        if finding.file.hasSuffix(".sst") {
            return
                "rebuild the node's data from its peers; to recover the readable keys, run: sstdump salvage \(directory) --into NEW_TABLET"
        }
        if finding.file.hasSuffix(".log") {
            return
                "do not start with this log; replace the node. To recover the readable records, run: walreplay salvage \(directory) --into NEW_LOG"
        }
        if finding.file.hasSuffix("node.yaml") { return "restore node.yaml from a backup, or replace the node" }
        if finding.file.hasSuffix("/MANIFEST") {
            return "replace the node; to inspect the file, run: walreplay records \(finding.file)"
        }
        return
            "rebuild the node's data from its peers. Inspect the manifest with 'sstdump manifest \(directory)'. To recover the tables, run:"
            + " sstdump salvage \(directory) --into NEW_TABLET"
    }
}
