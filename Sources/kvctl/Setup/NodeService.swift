import FoundationEssentials
import Glibc
import KVEnvironment
import KVPosix
import KVSetup

/// Starts an installed node under systemd, or as a background process if systemd is not running.
struct NodeService {
    private let unit: String
    private let configuration: String
    private let data: String
    private let account: NodeFiles.Account
    private let files = PosixFileSystem()

    /// A node with a taken port or an unusable data directory exits within this time.
    private static let startMicroseconds: UInt32 = 1_500_000
    private static let alreadyRuns = "the node is running, and loads the certificates within 10 seconds"

    init(_ paths: NodePaths, data: String, account: NodeFiles.Account) {
        unit = paths.service ?? "kvnode"
        (configuration, self.data, self.account) = (paths.file(SetupFormat.configuration), data, account)
    }

    /// Makes sure that the node runs, and says what was done; with `again`, a running node is restarted.
    func start(again: Bool) throws -> String {
        hasSystemd ? try startUnit(again: again) : try startProcess(again: again)
    }

    /// Stops the node if it runs under systemd; any other process is left to the operator.
    func stop() throws {
        guard hasSystemd, try !systemctl("stop") else { return }
        throw SetupError("systemd cannot stop \(unit); 'journalctl -u \(unit)' says why")
    }

    /// Uses the test of sd_booted(3).
    private var hasSystemd: Bool { files.exists("/run/systemd/system") }

    private func systemctl(_ verb: String) throws -> Bool {
        var status: Int32 = 0
        let child = try Self.spawn(["systemctl", "--quiet", verb, unit], log: nil)
        while waitpid(child, &status, 0) < 0 { guard errno == EINTR else { return false } }
        return status == 0
    }

    private func startUnit(again: Bool) throws -> String {
        guard try systemctl("enable") else {
            throw SetupError("the files are installed, but systemd cannot enable \(unit); reinstall the package")
        }
        if !again, try systemctl("is-active") { return Self.alreadyRuns }
        // After several failed starts, systemd refuses another one.
        if try systemctl("is-failed") { _ = try systemctl("reset-failed") }
        let isStarted = try systemctl("restart")
        usleep(Self.startMicroseconds)
        guard isStarted, try systemctl("is-active") else {
            throw SetupError("the files are installed, but the node did not start; 'journalctl -u \(unit)' says why")
        }
        return "enabled and started \(unit); 'journalctl -u \(unit)' shows its log"
    }

    private func startProcess(again: Bool) throws -> String {
        let path = "/var/log/\(unit).log"
        let log = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o640)
        guard log >= 0 else { throw SetupError("cannot open \(path): \(String(cString: strerror(errno)))") }
        defer { close(log) }
        // Lock the log file to detect a running node, which inherits this lock. The data directory's lock is not
        // enough, because a new node takes it only after joining.
        guard flock(log, LOCK_EX | LOCK_NB) == 0, !isDataLocked else {
            return again ? "a node is already running; restart it to use these files" : Self.alreadyRuns
        }
        let identity = [
            "--reuid", "\(account.user)", "--regid", "\(account.group)", "--clear-groups", "--no-new-privs",
        ]
        let command = ["env", "--chdir=/", "setpriv"] + identity + [program, "--config", configuration]
        let child = try Self.spawn(command, log: log)
        usleep(Self.startMicroseconds)
        guard waitpid(child, nil, WNOHANG) == 0 else {
            throw SetupError("the files are installed, but the node did not start; \(path) says why")
        }
        return """
            systemd is not running, so the node was started as process \(child), with its log in \(path)
            nothing restarts it after a crash or a reboot; have your init system run this as the user \
            \(NodeFiles.Account.name): \(program) --config \(configuration)
            """
    }

    private var isDataLocked: Bool {
        // Check for the file first. Locking would create it as root, and the node could then not open it.
        files.exists(data + "/LOCK") && (try? files.lock(data + "/LOCK").release()) == nil
    }

    /// The kvnode next to this program, or else the one on the PATH.
    private var program: String {
        let own = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
        let sibling = own.map { parentDirectory(of: $0) + "/kvnode" }
        return sibling.flatMap { files.exists($0) ? $0 : nil } ?? "kvnode"
    }

    /// Starts a program with only the PATH; with `log`, it writes there and outlives the terminal.
    private static func spawn(_ words: [String], log: Int32?) throws -> pid_t {
        // glibc declares POSIX_SPAWN_SETSID only for _GNU_SOURCE.
        let newSession: Int32 = 0x80
        let environment = ["PATH": ProcessInfo.processInfo.environment["PATH"] ?? "/usr/local/bin:/usr/bin:/bin"]
        do {
            return try spawnChild(
                words,
                searchesPath: true,
                environment: environment,
                flags: log == nil ? 0 : newSession
            ) {
                posix_spawn_file_actions_addopen(&$0, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
                for output in [STDOUT_FILENO, STDERR_FILENO] {
                    posix_spawn_file_actions_adddup2(&$0, log ?? STDERR_FILENO, output)
                }
            }
        } catch { throw SetupError("cannot run \(words[0]): \(error)") }
    }
}
