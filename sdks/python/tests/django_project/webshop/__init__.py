"""A site with default backend options, which `nightly_django.py` runs under gunicorn."""
