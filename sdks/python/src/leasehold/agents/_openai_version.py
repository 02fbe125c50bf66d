"""Checks the version of the OpenAI Agents SDK, before the adapter imports private names from it."""

import agents

SUPPORTED = "0.30"

# A copy without package metadata, as in a frozen application, reports 0.0.0.
if agents.__version__ != "0.0.0" and not agents.__version__.startswith(f"{SUPPORTED}."):
    raise ImportError(
        f"Leasehold's experimental adapter supports only openai-agents {SUPPORTED}, but {agents.__version__} is "
        f'installed. Run: pip install "openai-agents=={SUPPORTED}.*"'
    )
