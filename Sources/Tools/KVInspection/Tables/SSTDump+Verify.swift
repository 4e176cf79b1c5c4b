import KVReplication
import KVStandalone
import KVStorage

extension SSTDump {
    /// Verifies every byte; for a data directory, that includes all the node's files and not only its tables.
    package func verify(_ names: [String], logDirectory: String? = nil) throws(ToolFailure) -> ToolExit {
        let nodes = names.isEmpty ? [] : try paths.nodes(names).filter(paths.isDataDirectory)
        var findings: [InspectionFinding] = []
        var total = InspectionReport()
        var read: Set<String> = []
        var fileCount = 0
        for path in nodes {
            var node = NodeLook(fileSystem, path, logDirectory: logDirectory, mayLackLog: true)
            node.verifyPatiently()
            findings += node.findings
            total.add(node.tables)
            total.tornTails += node.tornTails
            total.notes += node.notes
            fileCount += node.fileCount
            read.formUnion(node.tabletsRead)
        }
        for group in groupManifests(names.map(Paths.trimmed).filter { !nodes.contains($0) }) {
            findings += group.findings
            total.tornTails += group.tornTail.map { ["\($0)"] } ?? []
        }
        for target in try targets(names, below: nodes) {
            if let directory = target.directory {
                guard read.insert(directory).inserted else { continue }
                let report = JournalInspection.verifyTablet(fileSystem, directory)
                findings += report.findings
                total.add(report)
                total.tornTails += report.tornTails
                total.notes += report.notes
            } else {
                let counts = readAll([target])
                total.tableCount += target.inspectors.count
                total.blockCount += counts.blocks
                total.entryCount += counts.entries
                findings += target.findings
            }
        }
        let scope = nodes.isEmpty ? "" : " in \(Self.count(fileCount, "file")) of \(Self.count(nodes.count, "node"))"
        let verdict = Verdict(
            findings,
            tornTails: total.tornTails,
            "\(Self.count(total.tableCount, "table")), \(Self.count(total.blockCount, "data block")), \(total.entryCount) entries\(scope):"
                + " every byte was read and verified"
        )
        output.verdict(verdict)
        for note in total.notes { output.note(note) }
        output.findings(findings.advised())
        return verdict.exit
    }

    /// The tables and tablets that the paths name.
    ///
    /// For a data directory, this includes tablets that a damaged MANIFEST no longer lists. `NodeLook` reports missing
    /// tablets.
    private func targets(_ names: [String], below nodes: [String]) throws(ToolFailure) -> [SSTableTarget] {
        guard !nodes.isEmpty else { return try paths.targets(names) }
        var targets: [SSTableTarget] = []
        for path in names.map(Paths.trimmed) {
            guard nodes.contains(where: { $0 == path || $0.hasPrefix(path + "/") }) else {
                targets += try paths.targets([path])
                continue
            }
            let found = paths.search(path)
            targets += found.tablets.map { paths.tablet($0) }
            let unreadable = found.failures.filter { $0.failure?.isInputOutput == true }
            if !unreadable.isEmpty { targets.append(SSTableTarget(directory: nil, manifest: nil, tables: unreadable)) }
        }
        return targets
    }

    /// The group manifests in these directories and in their immediate subdirectories.
    private func groupManifests(_ directories: [String]) -> [GroupManifestReport] {
        directories.flatMap { directory in
            // Listing fails if the path is a file.
            [directory] + ((try? fileSystem.list(directory)) ?? []).map { "\(directory)/\($0)" }
        }
        .filter { fileSystem.exists("\($0)/MANIFEST") && !ManifestInspection.isTablet(fileSystem, $0) }
        .map { GroupManifestInspection.read(fileSystem, $0) }
    }
}

extension InspectionReport {
    mutating func add(_ other: InspectionReport) {
        tableCount += other.tableCount
        blockCount += other.blockCount
        entryCount += other.entryCount
    }
}
