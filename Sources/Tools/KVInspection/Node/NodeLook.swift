import KVBase
import KVEnvironment
import KVLog
import KVReplication
import KVStandalone
import KVStorage

/// Inspects a node's data directory, and collects the findings.
struct NodeLook {
    let directory: String
    let logDirectory: String
    var identity: NodeIdentity?
    var groups: [(group: GroupID, manifest: GroupManifestReport)] = []
    var log: [LogFileReport] = []
    var findings: [InspectionFinding] = []
    var tornTails: [String] = []
    var notes: [String] = []
    var fileCount = 0
    var byteCount: UInt64 = 0
    /// The totals over all tablets.
    ///
    /// Problems found in the tablets are added to the node's findings.
    var tables = InspectionReport()
    /// The directories of the tablets that were read.
    var tabletsRead: Set<String> = []
    private var goneGroups: Set<GroupID> = []
    private var isHeld = false

    /// The size limit for `node.yaml`.
    private static let identityBytesMax: UInt64 = 1 << 20

    private let fileSystem: any FileSystem
    /// If true, a missing log is not reported as damage, because it may be in a separate `log.dir`.
    private let mayLackLog: Bool

    init(_ fileSystem: any FileSystem, _ directory: String, logDirectory: String?, mayLackLog: Bool = false) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.logDirectory = logDirectory ?? directory + "/log"
        self.mayLackLog = mayLackLog && logDirectory == nil
    }

    /// Reads and checks every file that the node uses.
    mutating func verify() {
        noteHolder()
        readIdentity()
        let groups = readGroups()
        let offline = readLog()
        for group in offline?.groups.keys.ordered() ?? [] where group != .controller { requireDirectory(of: group) }
        for (group, manifest) in groups { verifyTablets(group, manifest, offline) }
    }

    /// Verifies repeatedly if a running node may be changing the files.
    ///
    /// Real damage persists, so only findings that appear in every pass are reported.
    mutating func verifyPatiently() {
        verify()
        for _ in 0..<Self.looksMax where isHeld && !findings.isEmpty {
            var again = NodeLook(
                fileSystem,
                directory,
                logDirectory: mayLackLog ? nil : logDirectory,
                mayLackLog: mayLackLog
            )
            again.verify()
            let known = Set(findings.map(\.file))
            again.findings.removeAll { !known.contains($0.file) }
            self = again
        }
    }

    /// The maximum number of additional passes over a running node's files.
    private static let looksMax = 4

    /// Checks whether a running node holds the lock, in which case the files may change during the inspection.
    private mutating func noteHolder() {
        let path = directory + "/LOCK"
        guard fileSystem.exists(path) else { return }
        do throws(FileError) { try fileSystem.lock(path).release() } catch {
            guard error.reason == .locked else { return }
            isHeld = true
            notes.append("a node has \(directory) open, so its files may change while they are read")
        }
    }

    // MARK: node.yaml

    private mutating func readIdentity() {
        let path = directory + "/node.yaml"
        func damage(_ length: UInt64, _ what: String) -> InspectionFinding {
            InspectionFinding(file: path, length: length, what: what, part: "identity")
        }
        do throws(FileError) {
            let size = try fileSystem.size(path)
            guard size <= Self.identityBytesMax else {
                findings.append(damage(size, "not a valid identity file (\(size) bytes)"))
                return
            }
            let bytes = try fileSystem.readAll(path)
            fileCount += 1
            byteCount += size
            do throws(NodeIdentity.Malformed) { identity = try NodeIdentity(parsing: bytes) } catch {
                var finding = damage(size, error.description)
                finding.flip = Self.flip(bytes)
                findings.append(finding)
            }
        } catch {
            findings.append(
                error.reason == .notFound
                    ? damage(0, "the file is missing") : InspectionFinding(unreadable: path, "\(error)")
            )
        }
    }

    private static func flip(_ bytes: [UInt8]) -> FlippedBit? {
        guard bytes.count <= 4096 else { return nil }
        var bytes = bytes
        for bit in 0..<(bytes.count * 8) {
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
            if (try? NodeIdentity(parsing: bytes)) != nil { return FlippedBit(byte: UInt64(bit / 8), bit: bit % 8) }
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
        }
        return nil
    }

    // MARK: Groups

    mutating func readGroups() -> [(GroupID, GroupManifestReport)] {
        let path = directory + "/groups"
        let names: [String]
        do throws(FileError) { names = try fileSystem.list(path) } catch {
            findings.append(InspectionFinding(error, at: path, ifMissing: "the directory is missing"))
            return []
        }
        for name in names {
            guard let number = UInt32(name) else {
                notes.append("\(path)/\(name) is not a group directory")
                continue
            }
            let folder = GroupDirectory(fileSystem, path + "/" + name)
            if folder.isGone {
                goneGroups.insert(GroupID(number))
                notes.append("\(path)/\(name) belongs to a deleted replica: the node removes it")
                continue
            }
            // Skip an empty directory. If the log still has this group, `verify` reports its data as missing.
            if folder.isEmpty { continue }
            let manifest = GroupManifestInspection.read(fileSystem, path + "/" + name)
            groups.append((GroupID(number), manifest))
            findings += manifest.findings
            if let location = manifest.tornTail { tornTails.append("\(location)") }
            fileCount += 1
            byteCount += manifest.size
        }
        if identity?.isFormed == true { requireDirectory(of: .controller) }
        return groups
    }

    private mutating func requireDirectory(of group: GroupID) {
        guard !goneGroups.contains(group), !groups.contains(where: { $0.group == group }) else { return }
        let path = "\(directory)/groups/\(group)"
        let what = "the group's directory is \(fileSystem.exists(path) ? "empty" : "missing")"
        findings.append(InspectionFinding(file: path, what: what))
    }

    // MARK: Log

    /// Reads the groups' logs; nil if their contents cannot be determined.
    private mutating func readLog() -> OfflineNodeLog? {
        if mayLackLog, !fileSystem.exists(logDirectory) {
            notes.append("the log is not in \(directory) and was not read; specify its directory with --log-dir")
            return nil
        }
        var wrong: [InspectionFinding] = []
        do throws(FileError) {
            let directory = logDirectory
            let reader = WALReplay(fileSystem, Output(.json) { _ in })
            log = try LogInspection.segments(
                fileSystem,
                directory: directory,
                identity: identity.map(OfflineNodeLog.identity)
            ) { record in
                let path = directory + "/" + LogFormat.segmentName(record.location.number)
                switch reader.decode(record, path) {
                case .success(.node(let content)):
                    if let finding = reader.wrongEntry(.node(content), record, path) { wrong.append(finding) }
                case .success:
                    let what = "unexpected record of kind \(record.kind) in a node's log"
                    wrong.append(InspectionFinding(record, in: path, what))
                case .failure(let finding): wrong.append(finding)
                }
            }
            if let backup = LogFormat.backup(in: try fileSystem.list(directory)) {
                let damage = LogDamage.truncatedByHand(backup: backup)
                findings.append(lostLog("\(directory)/\(backup)", "the log in this directory is incomplete: \(damage)"))
            }
            if try LogEnd(fileSystem, directory: directory) == .damaged {
                var finding = InspectionFinding(
                    file: "\(directory)/\(LogEnd.name)",
                    what: "not a valid end marker of a closed log"
                )
                finding.lost = "nothing: this file only records whether the last segment is complete"
                finding.next = "if there is no other damage, remove the file; the next clean shutdown writes it again"
                findings.append(finding)
            }
            let target = LogTarget(files: log, directory: directory)
            findings += reader.findings([target], wrong)
            tornTails += target.tornTails
            fileCount += log.count
            byteCount += log.reduce(0) { $0 + $1.size }
        } catch {
            let missing = "the log's directory is missing; if log.dir is set, pass it with --log-dir"
            findings.append(InspectionFinding(error, at: logDirectory, ifMissing: missing))
            return nil
        }
        if log.isEmpty, identity?.isFormed == true {
            findings.append(InspectionFinding(file: logDirectory, what: "the log has no segments"))
        }
        guard wrong.isEmpty, !log.contains(where: \.isDamaged),
            let offline = try? OfflineNodeLog(fileSystem, directory: logDirectory)
        else { return nil }
        if case .corruption(_, _, let damage) = offline.contents.verdict {
            findings.append(lostLog(logDirectory, "\(damage)"))
            return nil
        }
        return offline
    }

    // MARK: Tablets

    private func hasTables(_ tablet: String) -> Bool {
        // A listing error is reported when the tablet is read.
        ((try? fileSystem.list(tablet)) ?? []).contains(where: SSTableCheck.isTable)
    }

    private mutating func verifyTablets(_ group: GroupID, _ manifest: GroupManifestReport, _ offline: OfflineNodeLog?) {
        guard let state = manifest.state else { return }
        let truncation = ManifestTruncation(
            TruncationPoint(index: state.truncatedIndex, term: state.truncatedTerm),
            isInstalled: state.installedIndex == state.truncatedIndex
        )
        if let loss = offline?.loss(group, truncation) {
            findings.append(lostLog(logDirectory, "\(loss), according to \(manifest.path)"))
        }
        let logEnd = offline.map { $0.groups[group]?.lastIndex ?? 0 }
        let groupDirectory = parentDirectory(of: manifest.path)
        for name in state.tablets {
            let path = groupDirectory + "/" + name.directory
            // A tablet exists once it has a CURRENT file. The node may have been killed before it created one.
            let isMade = ManifestInspection.isTablet(fileSystem, path)
            guard isMade && fileSystem.exists(path + "/CURRENT") || state.truncatedIndex > 0 || hasTables(path) else {
                notes.append("\(path) has not been created yet; all its data is in the log")
                continue
            }
            let report = JournalInspection.verifyTablet(fileSystem, path)
            tables.add(report)
            tabletsRead.insert(path)
            findings += report.findings
            tornTails += report.tornTails
            notes += report.notes
            fileCount += report.tableCount + 2
            byteCount += report.byteCount
            let end = max(logEnd ?? 0, state.truncatedIndex)
            // A running node's tablets may have advanced since its log was read.
            if logEnd != nil, !isHeld, report.findings.isEmpty, report.mark.appliedIndex > end {
                findings.append(
                    lostLog(
                        path,
                        "the tablet holds index \(report.mark.appliedIndex), but the log of group \(group) ends at \(end)"
                    )
                )
            }
        }
        let live = Set(state.tablets.map(\.directory))
        for name in (try? fileSystem.list(groupDirectory)) ?? [] where !live.contains(name) && name != "MANIFEST" {
            notes.append("\(groupDirectory)/\(name) is not live: the next start removes it")
        }
    }
}

extension NodeLook {
    /// A finding for a log that has lost acknowledged entries.
    private func lostLog(_ path: String, _ what: String) -> InspectionFinding {
        var finding = InspectionFinding(file: path, what: what)
        finding.lost = "acknowledged entries of the log"
        finding.next =
            "this node must not vote with an incomplete log: move the data directory away and replace the node"
        return finding
    }
}

extension InspectionFinding {
    fileprivate init(_ error: FileError, at path: String, ifMissing what: String) {
        if error.reason == .notFound {
            self.init(file: path, what: what)
        } else {
            self.init(unreadable: path, "\(error)")
        }
    }
}

extension WALReplay {
    /// Reads every byte of logs, or of whole nodes, and checks it.
    package func verify(_ names: [String], logDirectory: String? = nil) throws(ToolFailure) -> ToolExit {
        guard !names.isEmpty else {
            throw ToolFailure(.usage, "specify a data directory, a log directory or a log file")
        }
        var findings: [InspectionFinding] = []
        var tornTails: [String] = []
        var notes: [String] = []
        var files = 0
        var bytes: UInt64 = 0
        for path in try paths.nodes(names) {
            if paths.isDataDirectory(path) {
                var node = NodeLook(fileSystem, path, logDirectory: logDirectory)
                node.verifyPatiently()
                findings += node.findings
                tornTails += node.tornTails
                notes += node.notes
                files += node.fileCount
                bytes += node.byteCount
            } else if paths.isDirectory(path), ManifestInspection.isTablet(fileSystem, path) {
                let report = JournalInspection.verifyTablet(fileSystem, path)
                findings += report.findings
                tornTails += report.tornTails
                notes += report.notes
                files += report.tableCount + 2
                bytes += report.byteCount
            } else {
                let (targets, found) = try readAll([path])
                findings += found
                tornTails += targets.flatMap(\.tornTails)
                files += targets.reduce(0) { $0 + $1.files.count }
                bytes += targets.flatMap(\.files).reduce(0) { $0 + $1.size }
            }
        }
        let verdict = Verdict(
            findings,
            tornTails: tornTails,
            "\(SSTDump.count(files, "file")), \(bytes) bytes: every byte was read and verified"
        )
        output.verdict(verdict)
        for note in notes { output.note(note) }
        output.findings(findings.advised())
        return verdict.exit
    }
}
