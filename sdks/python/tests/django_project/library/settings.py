"""Uses the PostgreSQL database that `PGDATABASE` names, or else SQLite in memory."""

import os

SECRET_KEY = "only for tests"
INSTALLED_APPS = ["leasehold.django", "library"]
ROOT_URLCONF = "library.urls"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

DATABASES = {alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"} for alias in ("default", "other")}
if name := os.environ.get("PGDATABASE"):
    # A lasting connection of any thread would keep the test database from being dropped.
    DATABASES["default"] = {"ENGINE": "django.db.backends.postgresql", "NAME": name, "CONN_MAX_AGE": None}

BACKEND = "leasehold.django.backend.LeaseholdBackend"
TASKS = {
    "default": {"BACKEND": BACKEND, "QUEUES": ["default", "mail"]},
    "patient": {"BACKEND": BACKEND, "OPTIONS": {"retries": 2, "backoff": 3600, "retry_on": [OSError]}},
    "limited": {"BACKEND": BACKEND, "OPTIONS": {"timeout": 1}},
    "inbox": {"BACKEND": BACKEND, "OPTIONS": {"within": "default"}},
}
