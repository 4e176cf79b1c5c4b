import ArgumentParser
import KVClient

struct SnapshotStatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the schedule of backups, and the times that can be restored."
    )

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try await global.performOverHTTP { session in
            let status = try await session.client.backupStatus()
            try ScheduleText(status).show()
        }
    }
}
