"""Check the verdicts, the table and the HTML report of scripts/bench with made-up figures. Nothing is measured."""

import re
import unittest
import xml.etree.ElementTree

from alternation import alternate
from bench_explanations import EXPLANATIONS, PAGE
from bench_plots import linear_axis, logarithmic_axis
from bench_report import html_report
from bench_results import GOALS, goal_rows
from bench_text import text_report
from local_cluster import ROOT

GOAL_NAMES = [goal.name for goals in GOALS.values() for goal in goals]
LATENCY = {"p50": 500, "p90": 900, "p99": 2_000, "p999": 8_000, "p9999": 30_000}


def run(rate, milliseconds=0.1):
    return {"opsPerSecond": rate, "medianMilliseconds": milliseconds, "seconds": 2, "timeline": [rate, rate], "busy": 0.97, "stolen": 0,
            "otherProcesses": 0.02, "latencyMicroseconds": {"read": LATENCY, "update": LATENCY},
            "cpuMicroseconds": {"leader": 12.5, "followers": 8, "load generator": 4}}


def comparison(ours, theirs, milliseconds=0.1):
    return [{"name": "kv", "runs": [run(rate, milliseconds) for rate in ours]}, {"name": "peer", "runs": [run(rate) for rate in theirs]}]


def figures(changed=None, only=None):
    """A run that meets every goal, except for the `changed` comparisons."""
    comparisons = {name: comparison([9_000], [1_000]) for name in GOAL_NAMES + ["large/get-as-loaded"] + [f"ycsb/{letter}" for letter in "abcdef"]}
    sections = {}
    for name, sides in {**comparisons, **(changed or {})}.items():
        section, _, key = name.partition("/")
        sections.setdefault(section, {"comparisons": {}})["comparisons"][key] = sides
    sections["large"] |= {"load": run(100_000), "leaderBytes": {"afterLoading": 400e6, "afterReads": 450e6, "peak": 500e6},
                          "stored": {"isSettled": True, "isLocked": True, "writtenBytes": 2_000e6, "tableBytes": 1_000e6, "memtableBytes": 50e6}}
    return {"started": "today", "seconds": 600, "machine": {"Processors": "2 × <chip>"}, "versions": {"kv": "1"},
            "plan": {"rounds": 1, "seconds": 2, "keys": 10_000_000, "records": 100_000, "settleSecondsMax": 60},
            "changedSettings": [], "failures": {}, "sections": {only: sections[only]} if only else sections}


def verdict(given, name):
    return next((row["result"], row["isMet"]) for row in goal_rows(given) if row["name"] == name)


class VerdictTest(unittest.TestCase):
    def expect(self, name, sides, *expected):
        self.assertEqual(verdict(figures({name: sides}), name), expected)

    def test_a_ratio_of_medians_at_its_goal_is_met(self):
        self.expect("redis/set-64", comparison([1, 70, 900], [100, 5, 101]), "0.70", True)

    def test_a_near_miss_is_not_rounded_to_its_goal(self):
        self.expect("redis/set-64", comparison([699], [1_000]), "0.69", False)

    def test_a_latency_must_not_exceed_its_goal(self):
        self.expect("redis/set-single", comparison([1], [1], 0.35), "0.350 ms", True)
        self.expect("redis/set-single", comparison([1], [1], 0.351), "0.351 ms", False)

    def test_memory_is_judged_after_loading(self):
        given = figures()
        self.assertEqual(verdict(given, "large/memory"), ("400 MB", True))
        given["sections"]["large"]["leaderBytes"]["afterLoading"] += 1
        self.assertEqual(verdict(given, "large/memory"), ("401 MB", False))

    def test_every_goal_has_one_explanation(self):
        self.assertCountEqual([name for names, _, _ in EXPLANATIONS for name in names], GOAL_NAMES)

    def test_every_explanation_names_a_heading_of_the_page(self):
        headings = re.findall(r"^#+ (.*)", (ROOT / PAGE).read_text(), re.MULTILINE)
        self.assertEqual([heading for _, heading, _ in EXPLANATIONS if heading not in headings], [])

    def test_the_sides_take_turns_in_going_first(self):
        clock = iter(range(6))
        self.assertEqual(alternate(3, lambda: next(clock), lambda: next(clock)), [[0, 3, 4], [1, 2, 5]])


class TableTest(unittest.TestCase):
    def test_only_a_missed_goal_is_explained_with_its_processor_times(self):
        text = text_report(figures({"etcd/put": comparison([3_000], [1_000])}))
        self.assertRegex(text, r"puts, 256 clients +3\.00 +≥ 4\.00 +MISSED")
        self.assertEqual(text.count(PAGE), 1)
        self.assertIn("kv: CPU µs per operation: leader 12.5, followers 8.0, load generator 4.0; processors 97 % busy", text)
        self.assertIn("13 of 14 goals met", text)

    def test_a_smaller_or_incomplete_run_says_so(self):
        given = figures(only="large")
        given["plan"]["keys"] = 1_000_000
        given["failures"]["etcd"] = "no leader"
        for report in (text_report(given), html_report(given)):
            self.assertIn("This run loaded 1 million.", report)
            self.assertIn("The section etcd failed: no leader", report)

    def test_reads_from_the_disk_are_reported_next_to_those_from_the_page_cache(self):
        given = figures({"large/get-as-loaded": comparison([300], [1_000])})
        for report in (text_report(given), html_report(given)):
            self.assertRegex(report, r"reached\s+0\.30\s+of")
            self.assertNotIn("could not be locked", report)
        given["sections"]["large"]["stored"]["isLocked"] = False
        self.assertIn("could not be locked", text_report(given))

    def test_a_disturbed_run_says_so(self):
        given = figures(only="etcd")
        self.assertNotIn("Other processes", text_report(given))
        given["sections"]["etcd"]["comparisons"]["put"][0]["runs"][0]["otherProcesses"] = 0.74
        self.assertIn("Other processes used 20 %", text_report(given))

    def test_a_section_that_the_hypervisor_slowed_is_named(self):
        given = figures()
        self.assertNotIn("hypervisor", text_report(given))
        given["sections"]["etcd"]["comparisons"]["put"][0]["runs"][0]["stolen"] = 0.7
        self.assertRegex(text_report(given), r"--only\s+etcd\.")


class PageTest(unittest.TestCase):
    def body(self, given):
        return xml.etree.ElementTree.fromstring(re.search("<body>.*</body>", html_report(given), re.DOTALL).group())

    def test_the_page_is_well_formed_and_has_every_plot(self):
        # The load, six comparisons, and two plots for each of six workloads.
        self.assertEqual(len(self.body(figures()).findall(".//svg")), 19)

    def test_each_section_renders_alone(self):
        for section, plots in {"redis": 0, "etcd": 2, "spread": 2, "large": 3, "ycsb": 12}.items():
            self.assertEqual(len(self.body(figures(only=section)).findall(".//svg")), plots)
            self.assertTrue(text_report(figures(only=section)))

    def test_the_page_loads_nothing_and_runs_nothing(self):
        self.assertNotRegex(html_report(figures()), r"<script|<link|src=|href=|url\(|@import")

    def test_axes_cover_their_values_with_round_ticks(self):
        self.assertEqual([label for _, label in linear_axis("", 61_000).ticks], ["0", "20k", "40k", "60k", "80k"])
        self.assertEqual([label for _, label in logarithmic_axis("", [0.3, 12]).ticks], ["0.1", "1", "10", "100"])


if __name__ == "__main__":
    unittest.main()
