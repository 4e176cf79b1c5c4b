"""Cache Django's queries with cacheops. A job changes a row, and checks that the cached query is invalidated and cached again."""

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext

import harness

settings.configure(
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "cacheops"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHEOPS_REDIS=harness.URL,
    CACHEOPS={"auth.user": {"ops": "all", "timeout": 900}},
)
django.setup()
call_command("migrate", verbosity=0)

from django.contrib.auth.models import User  # Models can be imported only after the setup.

user = User.objects.create(username="ada")


def send(job):
    user.last_name = str(job)
    user.save()
    with CaptureQueriesContext(connection) as queries:
        names = [User.objects.get(username="ada").last_name for _ in range(2)]
    if names != [str(job)] * 2 or len(queries) != 1:
        harness.note("wrong", job, f"two reads returned {names} and made {len(queries)} queries")
    harness.work(job)


harness.produce(send)
