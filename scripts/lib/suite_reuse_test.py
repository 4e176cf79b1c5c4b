"""Tests of suite_reuse, on a made-up build folder."""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest
from unittest import mock

import suite_reuse
from suite_events import Results
from suite_plan import Part
from suite_run import Outcome

MODULES = {"KVRaftTests", "FuzzTests", "CrashTests", "KVRESPTests"}


class Reuse(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        build = self.root / "debug"
        subprocess.run(["git", "init", "-q", self.root], check=True)
        self.enterContext(mock.patch.dict(os.environ, {"PATH": os.environ["PATH"]}, clear=True))
        self.enterContext(mock.patch.multiple(
            suite_reuse, ROOT=self.root, BUILD=build, PASSED=self.root / "passed.json",
            OUTSIDE_SCENARIOS=self.root / "outside", PROGRAM=[str(build / "tests")]))
        imports = {"KVRaftTests": ["KVRaft"], "FuzzTests": ["KVRaft", "KVRESP"]}
        self.write("debug/description.json", json.dumps({"targetDependencyMap": imports}))
        self.write("debug/KVRaft.build/a.o")
        self.write("debug/KVRESP.build/a.o")
        self.link()
        self.run_tests()

    def write(self, path, text="first"):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def link(self):
        shutil.copy("/bin/true", suite_reuse.PROGRAM[0])

    def run_tests(self, failures=None):
        digests = suite_reuse.input_digests(MODULES)
        suite_reuse.forget(MODULES)
        part = Part("simulation", "all", [f"{module}.Suite/test()" for module in MODULES])
        suite_reuse.remember(digests, [Outcome(part, Results(), 0, self.root, failures or {})])

    def reusable(self):
        return suite_reuse.reusable(suite_reuse.input_digests(MODULES))

    def test_only_self_contained_modules_are_reused(self):
        self.assertEqual(self.reusable(), {"KVRaftTests", "FuzzTests"})

    def test_a_change_repeats_the_modules_that_link_it(self):
        self.write("debug/KVRESP.build/a.o", "changed")
        self.link()
        self.assertEqual(self.reusable(), {"KVRaftTests"})

    def test_a_new_data_file_repeats_everything(self):
        for path in ("Tests/Fixtures/new.txt", "outside/new.txt"):
            self.run_tests()
            self.write(path)
            self.assertEqual(self.reusable(), set(), path)

    def test_a_failure_is_repeated(self):
        self.run_tests({"a test": ["failed"]})
        self.assertEqual(self.reusable(), set())

    def test_a_failure_in_one_part_repeats_the_whole_module(self):
        digests = suite_reuse.input_digests(MODULES)
        suite_reuse.forget(MODULES)
        part = Part("simulation", "half", ["KVRaftTests.Suite/test()"])
        suite_reuse.remember(digests, [Outcome(part, Results(), 0, self.root, one) for one in ({}, {"a": ["failed"]})])
        self.assertEqual(self.reusable(), set())

    def test_an_interrupted_run_is_repeated(self):
        suite_reuse.forget({"KVRaftTests"})
        self.assertEqual(self.reusable(), {"FuzzTests"})

    def test_a_variable_repeats_everything(self):
        os.environ["KV_EFFORT"] = "10"
        self.assertEqual(self.reusable(), set())

    def test_a_pass_does_not_count_for_code_that_was_not_linked(self):
        os.utime(suite_reuse.PROGRAM[0], (0, 0))
        self.run_tests()
        self.link()
        self.assertEqual(self.reusable(), set())


if __name__ == "__main__":
    unittest.main()
