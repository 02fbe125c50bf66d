"""The settings for development. PGHOST, PGUSER and PGPASSWORD name the PostgreSQL server."""

import os

DEBUG = True
SECRET_KEY = "only for development"
ROOT_URLCONF = "shop.views"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
MAILERS = {"default": {"BACKEND": "django.core.mail.backends.console.EmailBackend"}}

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ.get("PGDATABASE", "shop")}}

INSTALLED_APPS = ["leasehold.django", "shop"]

TASKS = {
    "default": {
        "BACKEND": "leasehold.django.backend.LeaseholdBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"retries": 3, "backoff": 600, "timeout": 300},
    }
}

LEASEHOLD_WORKER = "shop.work.worker"
