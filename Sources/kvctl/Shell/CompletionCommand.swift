import ArgumentParser

struct CompletionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "completion",
        abstract: "Print a shell completion script for kvctl.",
        discussion: """
            bash: kvctl completion bash > /etc/bash_completion.d/kvctl
            zsh: kvctl completion zsh > ~/.zfunc/_kvctl, with ~/.zfunc in fpath
            fish: kvctl completion fish > ~/.config/fish/completions/kvctl.fish
            """
    )

    enum Shell: String, ExpressibleByArgument, CaseIterable {
        case bash
        case zsh
        case fish
    }

    @Argument(help: "Print the script for this shell.") var shell: Shell

    func run() throws {
        let kind: CompletionShell =
            switch shell {
            case .bash: .bash
            case .zsh: .zsh
            case .fish: .fish
            }
        write(KVCtl.completionScript(for: kind) + "\n")
    }
}
