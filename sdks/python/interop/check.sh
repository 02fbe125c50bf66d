#!/bin/sh
# The slow checks of the adapters for agents, and of the supervisor.
# `cargo xtask sdks interop` calls it with the SDK's tools installed.
set -eu
cd "$(dirname "$0")/.."
pip install --quiet --disable-pip-version-check --no-deps --no-compile -r interop/requirements.txt
mypy --strict src/leasehold/agents/*.py ../../examples/chat/chat.py
ruff check --no-cache ../../tests/agents
ruff format --no-cache --check ../../tests/agents
MYPYPATH=../../tests/agents mypy --strict ../../tests/agents/*.py
PYDANTIC_AI_REQUIRE_CONFORMANCE_EXTRAS=1 pytest -q interop
pytest -q -m interop tests/test_agents.py tests/test_openai_agents.py tests/test_twins.py tests/test_supervisor.py
pytest -q -m interop tests/test_parallel_agents.py
pytest -q -p no:cacheprovider ../../examples/chat

# The adapters use private names of their libraries, so try the newest releases too. They go into a folder of their own.
# A failure means that an adapter needs a change. If a new minor release of openai-agents passes, allow it in
# pyproject.toml and _openai_version.py.
newest=$(mktemp -d)
trap 'rm -r "$newest"' EXIT
pip install --quiet --disable-pip-version-check --no-compile --target "$newest" openai-agents 'pydantic-ai-slim[openai]'
PYTHONPATH="$newest${PYTHONPATH:+:$PYTHONPATH}" python interop/newest.py -q \
    tests/test_twins.py tests/test_agents.py tests/test_openai_agents.py tests/test_agent_*.py
