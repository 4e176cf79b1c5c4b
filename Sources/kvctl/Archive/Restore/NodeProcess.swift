import FoundationEssentials
import Glibc
import KVEnvironment
import SystemPackage

/// A kvnode that kvctl has started, and that cannot outlive it.
final class NodeProcess {
    private let pid: pid_t
    /// The writing end of the node's standard input; closing it makes the kernel end the node with SIGIO.
    private let lifeline: Int32
    private var isCollected = false

    /// Finds kvnode next to this program, or else on the PATH.
    static func program(given: String?) throws -> String {
        let own = parentDirectory(of: WorkFolder.resolved("/proc/self/exe"))
        let folders = [own] + (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map(String.init)
        let candidates = given.map { [$0] } ?? folders.map { $0 + "/kvnode" }
        guard let found = candidates.first(where: { access($0, X_OK) == 0 }) else {
            let problem = given.map { "\($0) is not a program" } ?? "kvnode is neither next to kvctl nor on the PATH"
            throw CtlFailure.file("\(problem); give the path of kvnode with --kvnode")
        }
        return found
    }

    /// Starts the program, with its output in the file `log`.
    init(_ program: String, _ arguments: [String], log: String) throws {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw Self.failure(program, errno) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        defer { close(ends[0]) }

        // A variable such as KVNODE_NODE_DATA_DIR could lead the node to the host's real data.
        let environment = ProcessInfo.processInfo.environment.filter { name, _ in
            !["KVNODE_", "KVCTL_", "AWS_", "NOTIFY_SOCKET"].contains(where: name.hasPrefix)
        }
        // With a process group of its own, the node does not get the terminal's Ctrl-C, so its end is never mistaken
        // for a failure.
        let flags = POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP
        do {
            pid = try spawnChild([program] + arguments, searchesPath: false, environment: environment, flags: flags) {
                posix_spawn_file_actions_adddup2(&$0, ends[0], STDIN_FILENO)
                posix_spawn_file_actions_addopen(&$0, STDOUT_FILENO, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
                posix_spawn_file_actions_adddup2(&$0, STDOUT_FILENO, STDERR_FILENO)
            }
        } catch {
            close(ends[1])
            throw Self.failure(program, error.rawValue)
        }
        lifeline = ends[1]
        _ = fcntl(ends[0], F_SETOWN, pid)
        _ = fcntl(ends[0], F_SETFL, O_ASYNC)
    }

    deinit { close(lifeline) }

    var isRunning: Bool {
        if !isCollected, waitpid(pid, nil, WNOHANG) != 0 { isCollected = true }
        return !isCollected
    }

    func send(_ signal: Int32) {
        if isRunning { kill(pid, signal) }
    }

    private static func failure(_ program: String, _ code: Int32) -> CtlFailure {
        CtlFailure.file("cannot start \(program): \(String(cString: strerror(code))); check --kvnode")
    }
}
