"""Print the results of scripts/test."""

import collections
import textwrap

from suite_run import LOGS, ROOT, Outcome

MESSAGE_CHARACTERS_MAX = 6_000
MESSAGES_MAX = 60
SUMMARY_LINES_MAX = 5


def clock(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def print_part(outcome: Outcome) -> None:
    if not outcome.results.seconds and not outcome.failures:
        return
    verdict = "FAILED" if outcome.failures else "ok"
    print(f"{verdict:7}{clock(outcome.seconds):>6}  {outcome.part.kind}: {outcome.part.name}", flush=True)
    for name, messages in outcome.failures.items():
        print(f"\n  {name}")
        for message in messages[:MESSAGES_MAX]:
            print(textwrap.indent(message[:MESSAGE_CHARACTERS_MAX], "    "), flush=True)


def write_times(outcomes: list[Outcome]) -> None:
    times = [(seconds, name) for outcome in outcomes for name, seconds in outcome.results.seconds.items()]
    times.sort(reverse=True)
    (LOGS / "times.tsv").write_text("".join(f"{seconds:.2f}\t{name}\n" for seconds, name in times))


def print_summary(outcomes: list[Outcome], seconds: float) -> None:
    """The last line is `N passed, N failed`, which .ci/run reads."""
    write_times(outcomes)
    print(f"\n{'tests':12}{'passed':>8}{'failed':>8}{'skipped':>9}")
    for kind in dict.fromkeys(outcome.part.kind for outcome in outcomes):
        chosen = [outcome for outcome in outcomes if outcome.part.kind == kind]
        print(f"{kind:12}{sum(len(one.results.passed) for one in chosen):8}"
              f"{sum(len(one.failures) for one in chosen):8}{sum(len(one.results.skipped) for one in chosen):9}")
    reasons = collections.Counter(reason for outcome in outcomes for reason in outcome.results.skipped.values())
    if reasons:
        print("\nSkipped:")
    for reason, count in reasons.most_common():
        print(f"{count:5}  {reason}")
    failures = [(name, outcome) for outcome in outcomes for name in outcome.failures]
    if failures:
        print("\nFailed (`make test F='PART OF A NAME'` repeats a test):")
    for name, outcome in failures:
        lines = [line for message in outcome.failures[name] for line in message.splitlines() if line.strip()]
        print(f"  {name}", *(f"    {line[:400]}" for line in lines[:SUMMARY_LINES_MAX]), sep="\n")
        print(f"    see {outcome.log.relative_to(ROOT)}")
    print(f"\nThe tests ran for {clock(seconds)} minutes. Their output and times are in {LOGS.relative_to(ROOT)}.")
    print(f"{sum(len(outcome.results.passed) for outcome in outcomes)} passed, {len(failures)} failed")
