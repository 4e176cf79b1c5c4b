"""List the frameworks that scripts/apps runs, with their processes and promises, and install them."""

import collections
import dataclasses
import re
import shutil
import subprocess
import sys

from local_cluster import ROOT, ClusterError, say

APPS = ROOT / "scripts/lib/apps"
DATABASES = 16
ROUND_JOBS = 3
ROUND_SECONDS = 0.5

Environment = collections.namedtuple("Environment", "folder requirements")
TESTS = Environment(ROOT / ".build/python", ROOT / "scripts/python-requirements.txt")
COMMON = Environment(ROOT / ".build/apps/common", APPS / "requirements-common.txt")
ARQ = Environment(ROOT / ".build/apps/arq", APPS / "requirements-arq.txt")
QUEUES = Environment(ROOT / ".build/apps/queues", APPS / "requirements-queues.txt")
GLIDE = Environment(ROOT / ".build/apps/glide", APPS / "requirements-glide.txt")


@dataclasses.dataclass(frozen=True)
class Framework:
    # The name of its package.
    name: str
    # None if it comes from Debian.
    environment: Environment
    # The arguments of `python3`, or whole commands if it comes from Debian. The first process is the producer.
    commands: list
    uses: str
    # The framework's own behaviour if a connection breaks, as with Redis. It justifies the next two numbers.
    promise: str
    # The most jobs that one killed node may make it lose, and repeat.
    losses_max: int
    repeats_max: int
    has_results: bool = False
    # The time after which its own recovery has returned an interrupted job to the queue.
    recovery_seconds: int = 3
    # Whether interrupted jobs return to the queue only after their worker has ended.
    recovers_by_restart: bool = False
    # The Debian packages that it needs, separated by spaces. The first one gives its version.
    packages: str = ""
    # The name of its Python package, if that differs from `name`.
    package: str = ""

    def command_lines(self, url):
        program = [str(self.environment.folder / "bin/python3")] if self.environment else []
        return [program + [word.format(apps=APPS, url=url) for word in command.split()] for command in self.commands]


# The default pool can hang if its connections break during a job, with redis-server too. See docs/use/frameworks.md.
CELERY_WORKER = "-m celery -A celery_app worker --pool solo --concurrency 1 --loglevel INFO"
# The position in this list is the number of the framework's database, modulo DATABASES.
FRAMEWORKS = [
    Framework("celery", TESTS, ["-m celery_app", CELERY_WORKER], "broker and results",
              "can lose the job being popped, and repeat the four reserved jobs and the one being sent", 1, 5,
              has_results=True, recovery_seconds=8),
    Framework("rq", TESTS, ["-m rq_app", "-m rq.cli worker --with-scheduler --url {url}"], "queue and results",
              "sets an interrupted job aside, and later lists it as failed", 0, 0, has_results=True),
    Framework("huey", COMMON, ["-m huey_app", "-m huey.bin.huey_consumer huey_app.huey"], "queue and results",
              "can lose the job being popped", 1, 0, has_results=True),
    Framework("dramatiq", COMMON, ["-m dramatiq_app", "-m dramatiq dramatiq_app --processes 1 --threads 1"], "broker and results",
              "can repeat the two reserved jobs", 0, 2, has_results=True, recovers_by_restart=True),
    Framework("arq", ARQ, ["-m arq_app", "-m arq arq_app.WorkerSettings"], "queue and results",
              "can repeat the three running jobs", 0, 3, has_results=True),
    Framework("taskiq", COMMON, ["-m taskiq_app", "-m taskiq worker taskiq_app:broker --workers 1"], "stream broker and results",
              "can repeat the jobs that it has not acknowledged", 0, 2 * ROUND_JOBS, has_results=True),
    Framework("channels-redis", COMMON, ["-m channels_app", "-m channels_app worker"], "channels and groups",
              "can lose the message being popped, or repeat it", 1, 1),
    Framework("python-socketio", COMMON, ["-m socketio_app", "-m socketio_app worker"], "events between processes",
              "loses the events of the seconds until it has subscribed again, and can repeat the one being sent",
              int(4 * ROUND_JOBS / ROUND_SECONDS), 1),
    Framework("apscheduler", COMMON, ["-m apscheduler_app"], "job store", "can repeat the job that it is removing", 0, 1),
    Framework("celery-redbeat", COMMON, ["-m redbeat_app", "-m celery -A redbeat_app beat -S redbeat.RedBeatScheduler", CELERY_WORKER],
              "schedule and lock", "can lose the job being sent, in addition to Celery's losses and repeats", 2, 5, recovery_seconds=15),
    Framework("scrapy-redis", COMMON, ["-m scrapy_app", "-m scrapy_app crawl", "-m scrapy_app items"], "requests, seen links and items",
              "can lose the 32 URLs and the item being popped, and repeat the ten items being pushed", 33, 10, recovery_seconds=12),
    Framework("walrus", COMMON, ["-m walrus_app", "-m walrus_app worker"], "consumer group, lock and models",
              "can repeat the entry that it has not acknowledged", 0, 1, has_results=True),
    Framework("django-cacheops", COMMON, ["-m cacheops_app"], "query cache", "never reads a stale row after a successful save", 0, 0),
    Framework("sidekiq", None, ["ruby {apps}/sidekiq_app.rb", "sidekiq --require {apps}/sidekiq_app.rb --concurrency 1"],
              "queue and schedule", "can lose or repeat one queued and one scheduled job", 2, 2, recovery_seconds=5, packages="ruby-sidekiq"),
    Framework("bullmq", QUEUES, ["-m bullmq_app", "-m bullmq_app worker"], "queue, delays, priorities and results",
              "can repeat the running job and the one being sent", 0, 2, has_results=True),
    Framework("saq", QUEUES, ["-m saq_app", "-m saq saq_app.settings"], "queue and results",
              "can repeat the three running jobs", 0, 3, has_results=True),
    Framework("laravel", None, ["php {apps}/laravel_app.php", "php {apps}/laravel_app.php worker"], "queue and delays",
              "can repeat the job that it is deleting", 0, 1,
              packages="php-illuminate-queue php-illuminate-redis php-illuminate-events php-redis php-cli"),
    Framework("rspamd", None, ["python3 -m rspamd_app"], "Bayes classifier",
              "can lose the message that it is learning, because it ignores an error reply", 1, 0, packages="rspamd"),
    Framework("ccache", None, ["python3 -m ccache_app"], "object files of up to 50 MiB", "compiles the file itself", 0, 0,
              has_results=True, packages="ccache gcc"),
]
SENTINEL_FRAMEWORKS = [
    Framework("redis-py", TESTS, ["-m redis_py_app", "-m redis_py_app worker"], "queue on the master, results from replicas",
              "can repeat the running job and the one being sent", 0, 2, has_results=True, package="redis"),
    *(framework for framework in FRAMEWORKS if framework.name in ("celery", "sidekiq")),
    Framework("phpredis", None, ["php {apps}/phpredis_app.php", "php {apps}/phpredis_app.php worker"], "queue",
              "can repeat the running job", 0, 1, packages="php-redis php-cli"),
]


def install(framework):
    """Installs the framework's environment unless it has the pinned version, and returns that version."""
    if not framework.environment:
        versions = [debian_version(package) for package in framework.packages.split()]
        if not all(versions):
            raise ClusterError(f"{framework.name} is not installed; run `scripts/setup {framework.packages}`, or name the other frameworks")
        return versions[0]
    return install_package(framework.environment, framework.package or framework.name)


def debian_version(package):
    """The upstream version of a package, or None if it is not installed."""
    if not shutil.which("dpkg-query"):
        return None
    done = subprocess.run(["dpkg-query", "-W", "-f", "${db:Status-Status} ${Version}", package], capture_output=True, text=True, check=False)
    found = re.match(r"installed (?:\d+:)?(?:[\d.]+\+really)?([\d.]+)", done.stdout)
    return found and found[1]


def install_package(environment, name):
    folder, requirements = environment
    version = dict(line.lower().split("==") for line in requirements.read_text().splitlines() if "==" in line)[name]
    if not any(folder.glob(f"lib/*/site-packages/{name.replace('-', '_')}-{version}.dist-info")):
        say(f"installing {requirements.relative_to(ROOT)} into {folder.relative_to(ROOT)} …", sys.stderr)
        for command in ([sys.executable, "-m", "venv", folder],
                        [folder / "bin/python3", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", requirements]):
            if subprocess.run(command, stdout=sys.stderr, check=False).returncode != 0:
                raise ClusterError(f"cannot install {name}; check that python3-venv is installed and that PyPI is reachable")
    return version
