"""Runs pytest with the OpenAI adapter's version check lifted, to show whether a newer release could be allowed."""

import sys
from importlib import import_module
from importlib.metadata import version
from unittest.mock import patch

import pytest

for package in "openai-agents", "pydantic-ai-slim", "openai":
    print(package, version(package))

# The check runs once, at its first import, and accepts a library that does not know its version.
with patch("agents.__version__", "0.0.0"):
    import_module("leasehold.agents._openai_version")

sys.exit(pytest.main(sys.argv[1:]))
