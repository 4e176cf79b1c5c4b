"""Check scripts/bench with made-up loads and figures. No server is started, and nothing is measured."""

import contextlib
import io
import json
import os
import re
import subprocess
import tempfile
import unittest
import xml.etree.ElementTree
from pathlib import Path
from unittest import mock

from benchmark import command, runner
from benchmark.comparison import compare, figure_of, turns
from benchmark.figure import LIMITS, RATIO, Figure, Limit, Run
from benchmark.forwarders import engine as bench_engine
from benchmark.forwarders import scale as bench_scale
from benchmark.loads import run_of
from benchmark.measurement import Measurement, Plan
from benchmark.report.page import html_report
from benchmark.report.plots import linear_axis, logarithmic_axis
from benchmark.report.table import text_report
from benchmark.results import Results
from benchmark.sections import OVERVIEW, SECTIONS, collection_types, engine, failures, shared_connection
from benchmark.testbed import Testbed
from local_cluster import ROOT, ClusterError

LATENCY = {"p50": 0.5, "p90": 0.9, "p99": 2, "p999": 8, "p9999": 30, "max": 40}
NAMES = {"redis": ["set-256"], "etcd": ["put", "get"], "spread": ["set", "get"], "large": ["load", "set", "get"],
         "ycsb": list("abcdef")}


def run(rate):
    cpu, shares = {"leader": 12.5, "followers": 8, "load generator": 4}, {"busy": 0.97, "stolen": 0, "others": 0.02}
    return Run(rate, 2 * rate, {"read": LATENCY, "update": LATENCY}, [rate, rate], cpu, shares)


def comparison(ours, peer, name="test/ratio", is_paired=False):
    return figure_of(name, "a <title>", {"kv": list(map(run, ours)), "peer": list(map(run, peer))}, is_paired=is_paired)


def results(*only, **more):
    measured = {part: [comparison([9_000], [1_000], f"{part}/{name}") for name in NAMES[part]] for part in only}
    return Results("today", {"Processors": "2 × <chip>"}, measured=measured | more)


class Case(unittest.TestCase):
    """Has limits of its own, so that tightening a real minimum breaks no test."""

    def setUp(self):
        limits = {"test/ratio": Limit(min=0.7), "test/time": Limit(max=0.35), "scale/move-p99": Limit(max=1.5)}
        self.enterContext(mock.patch.dict(LIMITS, limits, clear=True))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))


class VerdictTest(Case):
    def expect(self, figure, *expected):
        self.assertEqual((figure.result, figure.verdict), expected)

    def test_a_ratio_of_medians_at_its_minimum_is_met(self):
        self.expect(comparison([1, 70, 900], [100, 5, 101]), "0.70 ×", "met")

    def test_paired_rounds_give_the_median_of_their_ratios(self):
        self.expect(comparison([1, 70, 900], [100, 5, 100], is_paired=True), "9.00 ×", "met")

    def test_a_near_miss_is_not_rounded_to_its_limit(self):
        self.expect(comparison([699], [1_000]), "0.69 ×", "missed")
        self.expect(Figure("test/time", "", 0.3501, "ms"), "0.351 ms", "missed")

    def test_a_suffix_shares_the_limit_of_its_name(self):
        self.expect(Figure("test/time:GET", "", 0.35, "ms"), "0.350 ms", "met")

    def test_a_figure_without_a_limit_has_no_verdict(self):
        self.expect(Figure("test/other", "", 1_234, "MB"), "1,234 MB", "")

    def test_a_lost_write_is_a_miss_at_any_speed(self):
        self.expect(Figure("test/time", "", 0.1, "ms", problem="1 lost"), "0.100 ms", "missed")


class MinimumsTest(unittest.TestCase):
    def test_every_collection_with_a_baseline_has_a_minimum(self):
        for name, workload in collection_types.workloads(Plan()).items():
            self.assertEqual(f"types/{name}" in LIMITS, bool(workload.baseline), name)

    def test_every_limit_is_either_a_minimum_or_a_maximum(self):
        for limit in LIMITS.values():
            self.assertIn(limit, [Limit(min=limit.bound), Limit(max=limit.bound)])


class LoadTest(Case):
    def rounds_for(self, rates):
        sides = {"kv": (tuple, mock.Mock(side_effect=map(Run, rates))), "peer": (tuple, lambda *_: Run(100))}
        return len(compare("test/ratio", "", Plan(rounds=3), sides, extra_rounds=6).sides["kv"])

    def test_the_sides_take_turns_in_going_first(self):
        self.assertEqual("".join(turns("AB", range(3))), "ABBAAB")

    def test_rounds_are_added_only_while_they_disagree(self):
        self.assertEqual(self.rounds_for([80] * 20), 3)
        self.assertEqual(self.rounds_for([60] + [80] * 20), 6)
        self.assertEqual(self.rounds_for([60, 80] * 10), 9)

    def test_a_report_of_kvbench_is_read_in_milliseconds_and_whole_seconds(self):
        found = run_of({"opsPerSecond": 10, "operations": 21, "seconds": 2.1,
                        "timeline": [{"operations": count} for count in (9, 11, 1)],
                        "kinds": [{"kind": "put", "latencyMicroseconds": dict.fromkeys(LATENCY, 500)}]})
        self.assertEqual((found.timeline, found.latencies["put"]["p99"]), ([9, 11], 0.5))

    def test_a_shared_connection_has_as_many_requests_in_flight_as_separate_ones(self):
        with mock.patch.object(shared_connection, "kvbench_load", lambda _, **flags: flags):
            loads = [shared_connection.load_of(name, Plan()) for name in ("shared-mix", "unshared-mix")]
        self.assertEqual([(load["connections"], load["pipeline"]) for load in loads], [(1, 64), (64, 1)])

    def test_each_direction_between_two_nodes_gets_half_of_the_delay(self):
        links, cluster = mock.Mock(), mock.Mock(nodes=[mock.Mock(id=name) for name in "abc"])
        with mock.patch.object(shared_connection, "detour"):
            shared_connection.separate(None, links, cluster)
        expected = [mock.call(*pair, 0.0005) for pair in ("ab", "ac", "ba", "bc", "ca", "cb")]
        self.assertEqual(links.delay.mock_calls, expected)

    def test_a_shell_command_reports_the_outcome_of_its_action(self):
        with Testbed(self.folder) as bed:
            line = failures.as_shell_command(bed, mock.Mock(side_effect=[None, ClusterError("no leader"), None]))
            self.assertEqual([subprocess.run(line, shell=True).returncode for _ in range(3)], [0, 1, 0])


class CommandTest(Case):
    def plans(self, line):
        _, measurements, given = command.parse(line.split())
        return {one.name: plan for one in measurements if (plan := one.plan(given))}

    def test_without_a_section_the_overview_runs(self):
        self.assertEqual(list(self.plans("")),
                         ["redis", "equal", "shared", "delayed", "etcd", "spread", "large", "ycsb"])

    def test_the_section_cluster_compares_sets_and_gets_with_tls(self):
        self.assertEqual({name: plan.only for name, plan in self.plans("cluster --only equal-tls").items()},
                         {"equal-tls": ["many-sets", "piped-sets", "many-gets", "piped-gets"]})

    def test_a_section_does_not_overwrite_the_report(self):
        outputs = [command.parse(words)[0].output for words in ([], ["types"])]
        self.assertEqual(outputs, [ROOT / "build/bench.html", None])

    def test_only_selects_measurements_and_workloads(self):
        plans = self.plans("protocols --only http,grpc-get,kill failures")
        self.assertEqual({name: plan.only for name, plan in plans.items()},
                         {"http": ["http-get", "http-put", "http-livez"], "grpc": ["grpc-get"], "kill": []})

    def test_a_flag_overrides_quick_which_overrides_the_default(self):
        plans = [self.plans(line)["etcd"] for line in ("", "--quick", "--quick --rounds 9")]
        self.assertEqual([(plan.rounds, plan.seconds) for plan in plans], [(3, 2), (1, 1), (9, 1)])

    def test_measurements_that_can_run_together_have_different_names(self):
        for measurements in (OVERVIEW, sum(SECTIONS.values(), [])):
            self.assertEqual(len({one.name for one in measurements}), len(measurements))

    def test_bad_arguments_are_refused(self):
        for line in ("edges", "--only kill", "--rounds 0", "--rounds 1.5", "--seconds nan", "engine --size 32",
                     "--from a.json --quick", "--from a.json types", "--output a.json"):
            with self.subTest(line), self.assertRaises(SystemExit):
                command.parse(line.split())

    def test_a_stored_run_gives_the_same_page_and_fails_only_with_check(self):
        given, raw, page = results(*NAMES, slow=[comparison([1], [2])]), self.folder / "a.json", self.folder / "b.html"
        raw.write_text(json.dumps(given.to_json()))
        words = ["--from", str(raw), "--output", str(page)]
        self.assertEqual([command.main(words), command.main([*words, "--check"])], [0, 1])
        self.assertEqual(page.read_text(encoding="utf-8"), html_report(given))

    def test_a_foreign_file_is_refused(self):
        for text in ("", "[]", '{"format": 2}', json.dumps(results("etcd").to_json()).replace("9.0", "null")):
            (self.folder / "a.json").write_text(text)
            with self.assertRaisesRegex(ClusterError, "holds no results"):
                command.read_results(self.folder / "a.json")

    def test_a_failed_measurement_leaves_only_its_logs_and_the_next_one_runs(self):
        def broken(bed, plan):
            bed.callback(stop)
            with bed.part() as part:
                (part.folder / "n1.log").write_text("the reason")
                (part.folder / "1.sst").write_text("data")
                raise ClusterError("no leader")

        stop = mock.Mock()
        both = [Measurement("a", "", broken, ""), Measurement("b", "", lambda *_: [comparison([1], [1])], "")]
        with mock.patch.dict(os.environ, KVBENCH="/bin/true"):
            found = runner.measure(both, Plan(), self.folder)
        stop.assert_called_once()
        self.assertEqual((list(found.failures), list(found.measured), found.exit_code(False)), (["a"], ["b"], 1))
        self.assertEqual([path.read_text() for path in self.folder.rglob("*") if path.is_file()], ["the reason"])

    def test_every_program_prints_its_help(self):
        for name in ("bench", "bench-engine", "bench-scale"):
            self.assertIn(b"--check", subprocess.check_output([ROOT / "scripts" / name, "--help"]))


class EngineTest(Case):
    def rows(self, name, found=(5, 5)):
        runs = {"ours": [dict.fromkeys(engine.FIELDS, 4) | {"found": found[0]}],
                "peer": [dict.fromkeys(engine.FIELDS[:5], 2) | {"found": found[1]}]}
        return [bench_engine.row_of(figure) for figure in engine.step_figures(name, "32/256", runs)]

    def test_a_read_runs_after_the_fill_that_it_needs(self):
        self.assertEqual(engine.steps_for(Plan(only=["readseq"])), ["fillrandom", "readseq"])
        self.assertEqual(engine.steps_for(Plan(only=["fillsync16"])), ["fillsync16"])

    def test_both_engines_must_find_the_same_number_of_keys(self):
        row = self.rows("readrandom", found=(5, 6))[0]
        self.assertEqual((row["missed"], row["bound"]), (True, "equal numbers of keys found; got [5, 6]"))
        self.assertNotIn("missed", self.rows("readwhilewriting", found=(5, 6))[0])

    def test_the_memory_of_this_script_is_not_counted_for_a_program(self):
        ballast = b"x" * (64 << 20)
        self.assertLess(engine.run_measured(["true"])[1]["peakRSSBytes"], len(ballast))

    def test_a_fill_also_reports_bytes_and_memory(self):
        endings = [row["workload"].removeprefix("fillseq 32/256") for row in self.rows("fillseq")]
        self.assertEqual(endings, ["", ": bytes written", ": final size", ": peak RSS"])


class ForwarderTest(Case):
    def test_bench_engine_shows_a_figure_without_a_peer_relative_to_its_limit(self):
        row = bench_engine.row_of(Figure("test/time", "open", 0.7, "s", more={"keys": 9}))
        self.assertEqual(row, {"workload": "open", "ours": 0.7, "peer": 0.35, "ratio": 2, "bound": "at most 1.0",
                               "missed": True, "keys": 9})
        self.assertRegex(list(bench_engine.lines([row]))[1], r"^open +0\.7 +0\.35 +2\.00  at most 1\.0 +MISSED$")

    def test_bench_scale_names_the_measurement_of_each_figure(self):
        figure = Figure("scale/move-p99", "", 2, RATIO, "slow")
        expected = {"test": "move", "figure": 2, "bound": 1.5, "met": False, "text": "slow"}
        self.assertEqual((bench_scale.row_of(figure), bench_scale.line(figure)), (expected, "move     slow  MISSED"))


class TableTest(Case):
    def test_only_a_miss_is_shown_with_its_processor_times(self):
        text = text_report(results(*NAMES, slow=[comparison([1], [2])]))
        self.assertRegex(text, r"0\.50 × +at least 0\.7 +MISSED")
        cost = "kv: CPU µs per operation: leader 12.5, followers 8.0, load generator 4.0; processors 97 % busy"
        self.assertEqual(text.count(cost), 1)

    def test_a_doubtful_or_incomplete_run_says_so(self):
        given = results("large")
        given.failures["etcd"], given.figures[0].caveat, given.notes = "no leader", "Not locked.", ["Smaller."]
        for report in (text_report(given), html_report(given)):
            self.assertRegex(report, "(?s)The measurement etcd failed: no leader.*Not locked.*Smaller")

    def test_a_disturbed_run_says_so(self):
        given = results("etcd")
        self.assertNotIn("Other processes", text_report(given))
        given.figures[0].sides["kv"][0].shares["others"] = 0.74
        self.assertIn("Other processes used 20 %", text_report(given))

    def test_a_measurement_that_the_hypervisor_slowed_is_named(self):
        given = results(*NAMES)
        self.assertNotIn("hypervisor", text_report(given))
        given.measured["etcd"][0].sides["kv"][0].shares["stolen"] = 0.7
        self.assertRegex(text_report(given), r"--only\s+etcd\.")


class PageTest(Case):
    def plots(self, given):
        body = re.search("<body>.*</body>", html_report(given), re.DOTALL).group()
        return len(xml.etree.ElementTree.fromstring(body).findall(".//svg"))

    def test_the_page_is_well_formed_and_has_every_plot(self):
        # The load, six comparisons, and two plots for each of six workloads.
        self.assertEqual(self.plots(results(*NAMES)), 19)

    def test_each_measurement_renders_alone(self):
        self.assertEqual([self.plots(results(name)) for name in NAMES], [0, 2, 2, 3, 12])

    def test_the_page_loads_nothing_and_runs_nothing(self):
        self.assertNotRegex(html_report(results(*NAMES)), r"<script|<link|src=|href=|url\(|@import")

    def test_axes_cover_their_values_with_round_ticks(self):
        self.assertEqual([label for _, label in linear_axis("", 61_000).ticks], ["0", "20k", "40k", "60k", "80k"])
        self.assertEqual([label for _, label in logarithmic_axis("", [0.3, 12]).ticks], ["0.1", "1", "10", "100"])


if __name__ == "__main__":
    unittest.main()
