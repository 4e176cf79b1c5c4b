import Foundation
import KVBase
import KVEnvironment
import KVSimulation
import Testing

@testable import KVBackup

struct BackupFormatTests {
    /// A release with feature level 7 saved `k1` to `k4` from two groups, and then the log with `k5` to `k8`.
    @Test func `a backup of format 1 is restored`() throws {
        let fixture = URL(filePath: #filePath).appending(path: "../../../Fixtures/backup-1").standardized.path
        let saved = try SavedBackup()
        try saved.disk.removeTree(SavedBackup.path)
        for name in try FileManager.default.subpathsOfDirectory(atPath: fixture) {
            guard let bytes = try? Data(contentsOf: URL(filePath: fixture + "/" + name)) else { continue }
            try saved.disk.createDurableDirectory(parentDirectory(of: SavedBackup.path + "/" + name))
            try saved.disk.replace(SavedBackup.path + "/" + name, with: Array(bytes))
        }
        #expect(try BackupFolder(saved.disk, SavedBackup.path).verify() == [])
        _ = (try saved.restore(1), try saved.restore(2, until: .committed))
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: 4))
        #expect(try saved.keys(in: "/new2") == SavedBackup.keys(through: 8))
    }

    @Test func `a backup is damaged without its tail, and every restore replays the tail`() throws {
        let saved = try SavedBackup(hasLog: false)
        let folder = BackupFolder(saved.disk, SavedBackup.path)
        var manifest = try folder.manifest()
        (manifest.format, manifest.groups[0].tail) = (2, .init(index: 12, term: 3))
        try saved.disk.replace(SavedBackup.path + "/manifest.json", with: manifest.encoded())
        #expect(try folder.verify().first?.contains("lacks the log of group 1 through index 12") == true)
        let error = #expect(throws: BackupError.self) { try saved.restore() }
        #expect(error?.kind == .damage)
        try saved.addLog(11...16)
        _ = try saved.restore()
        #expect(try saved.keys(in: "/new1") == SavedBackup.keys(through: 12))
    }
}
