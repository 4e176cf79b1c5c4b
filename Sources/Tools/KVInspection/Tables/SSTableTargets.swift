import KVBase
import KVCollections
import KVEnvironment
import KVLog
import KVReplication
import KVShard
import KVStorage

struct SSTableLook {
    let path: String
    /// Nil if the table cannot be opened.
    let inspector: SSTableInspector?
    /// The manifest's entry for the table, if there is one.
    let expected: InspectedSSTable?
    /// Whether the manifest lists the table; nil if a missing or damaged manifest leaves that unknown.
    let isLive: Bool?
    var failure: InspectionFinding?

    var level: Int? { expected.flatMap { $0.isValueFile ? nil : $0.level } }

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

/// A table or a tablet named on the command line.
struct SSTableTarget {
    /// The tablet's directory; nil if the target is a single table.
    let directory: String?
    /// The tablet's manifest; nil if the target is a single table.
    let manifest: ManifestReport?
    let tables: [SSTableLook]
    /// The slots that splits gave to other tablets of the group, if the node stopped before this tablet flushed that.
    var cededSlots: [Range<Int>] = []

    var findings: [InspectionFinding] { (manifest?.findings ?? []) + tables.flatMap(\.findings) }
    var tornTails: [String] { manifest?.tornTail.map { ["\($0)"] } ?? [] }
    var inspectors: [SSTableInspector] { tables.compactMap(\.inspector) }

    /// Whether a split gave the row to another shard; always false for a single table.
    func isForeign(_ key: [UInt8]) -> Bool {
        key.withUnsafeBytes { key in
            guard let slot = TabletRows.slots.slot(of: key) else { return false }
            return manifest?.mark.slots?.contains(slot) == false || cededSlots.contains { $0.contains(slot) }
        }
    }

    /// Takes `cededSlots` from the tablets of the same group that have a later epoch.
    fileprivate func ceding(to others: [SSTableTarget]) -> SSTableTarget {
        guard let directory, let mark = manifest?.mark else { return self }
        var target = self
        target.cededSlots = others.compactMap { other in
            guard let later = other.manifest?.mark, later.slots != mark.slots, later.epoch > mark.epoch,
                other.directory.map(parentDirectory) == parentDirectory(of: directory)
            else { return nil }
            return later.slots
        }
        return target
    }

    /// Whether the entry had expired by the tablet's logged time.
    ///
    /// Always false for a single table, which has no logged time.
    func hasExpired(_ entry: InspectedEntry, isRaw: Bool = false) -> Bool {
        guard let time = manifest?.mark.loggedTime else { return false }
        return StoredRow(key: entry.key, value: entry.value, isRaw: isRaw).keyRow?.isExpired(at: time) ?? false
    }
}

/// Resolves command-line paths to tables, tablets and logs.
struct Paths {
    let fileSystem: any FileSystem

    /// The depth of the search for tablets; data/groups/1/0-1-1 is at depth three.
    private static let depthMax = 4

    func isDirectory(_ path: String) -> Bool {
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
        return targets.map { $0.ceding(to: targets) }
    }

    /// Like `targets`, but for commands that read keys, which a value file alone cannot give.
    ///
    /// A shell wildcard often matches value files along with the tables, which find their values by themselves.
    func keyTargets(_ paths: [String]) throws(ToolFailure) -> [SSTableTarget] {
        let others = paths.filter { !SSTableCheck.isValueFile($0) }
        if others.isEmpty, let path = paths.first {
            let tablet = parentDirectory(of: path)
            throw ToolFailure(
                .usage,
                "\(path) is a value file, whose keys are in the tables; specify the tablet: \(tablet)"
            )
        }
        return try targets(others)
    }

    /// If `path` is a CURRENT or MANIFEST-* file, returns its tablet's directory; otherwise nil.
    ///
    /// A shell wildcard often matches these files along with the tables.
    ///
    /// - Throws: `usage` for a file that needs another tool.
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

    /// Throws if `path` is missing or unreadable.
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

    /// The tablets in or below `directory`, and the errors that the search met.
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
            // Listing a plain file fails harmlessly, but an unreadable directory may hide tablets.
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

    /// Finds tablets that are listed in a group manifest but are missing on disk.
    private func missingTablets(in data: String) -> [SSTableLook] {
        guard isDataDirectory(data) else { return [] }
        // The search has already reported listing errors.
        let groups = ((try? fileSystem.list(data + "/groups")) ?? []).map { data + "/groups/" + $0 }
        return groups.flatMap { group -> [SSTableLook] in
            // Until the log is first truncated, it holds all the data, and the tablet need not exist yet.
            guard fileSystem.exists(group + "/MANIFEST"),
                let state = GroupManifestInspection.read(fileSystem, group).state, state.truncatedIndex > 0
            else { return [] }
            return state.tablets.map { group + "/" + $0.directory }.filter { !fileSystem.exists($0) }.map { path in
                let failure = InspectionFinding(file: path, what: "the tablet is missing")
                return SSTableLook(path: path, inspector: nil, expected: nil, isLive: true, failure: failure)
            }
        }
    }

    func tablet(_ directory: String) -> SSTableTarget {
        let manifest = ManifestInspection.read(fileSystem, directory)
        let values = InspectedValues(fileSystem, in: directory)
        var tables = manifest.tables.map { look($0.path, $0, isLive: true, manifest, values) }
        if !manifest.findings.isEmpty {
            // The manifest is damaged, so also inspect the tables that its readable part does not list.
            let named = Set(manifest.tables.map(\.name))
            for name in (try? fileSystem.list(directory)) ?? [] where !named.contains(name) {
                guard SSTableCheck.isTable(name), !SSTableCheck.isValueFile(name) else { continue }
                tables.append(look(directory + "/" + name, nil, isLive: nil, manifest, values))
            }
        }
        return SSTableTarget(directory: directory, manifest: manifest, tables: tables)
    }

    /// The value files that the targets' manifests list, but that do not exist; this reads none of them.
    func missingValueFiles(of targets: [SSTableTarget]) -> SSTableTarget {
        let missing = targets.compactMap(\.manifest).flatMap { manifest in
            manifest.valueFiles.filter { !fileSystem.exists($0.path) }.map { look($0.path, $0, isLive: true, manifest) }
        }
        return SSTableTarget(directory: nil, manifest: nil, tables: missing)
    }

    private func table(_ path: String) -> SSTableTarget {
        let directory = parentDirectory(of: path)
        let manifest = ManifestInspection.read(fileSystem, directory)
        guard manifest.path != nil, !manifest.edits.isEmpty else {
            return SSTableTarget(directory: nil, manifest: nil, tables: [look(path, nil, isLive: nil, manifest)])
        }
        let name = fileName(of: path)
        let known = manifest.files.first { $0.name == name }
        let isLive: Bool? = known == nil && !manifest.findings.isEmpty ? nil : known != nil
        return SSTableTarget(directory: nil, manifest: nil, tables: [look(path, known, isLive: isLive, manifest)])
    }

    private func look(
        _ path: String,
        _ expected: InspectedSSTable?,
        isLive: Bool?,
        _ manifest: ManifestReport,
        _ values: InspectedValues? = nil
    ) -> SSTableLook {
        do throws(FileError) {
            let inspector = try SSTableInspector(fileSystem, path: path, expected: expected, values: values)
            return SSTableLook(path: path, inspector: inspector, expected: expected, isLive: isLive)
        } catch {
            var finding = InspectionFinding(unreadable: path, "\(error)")
            if error.reason == .notFound, let expected {
                finding = InspectionFinding(file: path, length: expected.size, what: "the file is missing")
                finding.lost = manifest.loss(of: expected)
            }
            return SSTableLook(path: path, inspector: nil, expected: expected, isLive: isLive, failure: finding)
        }
    }
}

extension [InspectionFinding] {
    /// Adds default advice to the findings that have none.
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
        if SSTableCheck.isTable(finding.file) {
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
