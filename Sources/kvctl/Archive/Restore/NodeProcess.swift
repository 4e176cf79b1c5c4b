import FoundationEssentials
import Glibc
import KVEnvironment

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

        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, ends[0], STDIN_FILENO)
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO)

        // Swift's threads block most signals, and a child would inherit that. With a process group of its own, the node
        // does not get the terminal's Ctrl-C, so its end is never mistaken for a failure.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var (none, all) = (sigset_t(), sigset_t())
        sigemptyset(&none)
        sigfillset(&all)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setsigdefault(&attributes, &all)
        posix_spawnattr_setflags(
            &attributes,
            Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP)
        )

        // A variable such as KVNODE_NODE_DATA_DIR could lead the node to the host's real data.
        let environment = ProcessInfo.processInfo.environment.filter { name, _ in
            !["KVNODE_", "KVCTL_", "AWS_", "NOTIFY_SOCKET"].contains(where: name.hasPrefix)
        }
        let words = ([program] + arguments).map { strdup($0) } + [nil]
        let variables = environment.map { strdup("\($0)=\($1)") } + [nil]
        defer { for text in words + variables { free(text) } }
        var child: pid_t = 0
        let code = posix_spawn(&child, program, &actions, &attributes, words, variables)
        guard code == 0 else {
            close(ends[1])
            throw Self.failure(program, code)
        }
        (pid, lifeline) = (child, ends[1])
        _ = fcntl(ends[0], F_SETOWN, child)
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
