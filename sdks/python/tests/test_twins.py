"""Plays each row of `tests/agents` plain, durable, and durable with a new run after each step."""

from dataclasses import replace

import agents
import pytest
from judge import Judge
from provider import Provider
from table import cases
from twins import parked
from twins.runner import Twin, finish, play_plain, submit

from leasehold.testing import Engine

CASES = {case.id: case for framework in ("pydantic_ai", "openai_agents") for case in cases(framework)}

agents.set_tracing_disabled(True)


@pytest.fixture(scope="module")
def provider():
    with Provider() as provider:
        yield provider


@pytest.fixture
def judge(provider, tmp_path_factory, monkeypatch):
    """Plays a case plain, and then once for each mode. A mode's function starts its execution."""

    def twin_of(case, play, mode):
        # A client that a library makes by itself must stay on loopback too.
        monkeypatch.setenv("OPENAI_BASE_URL", play.url)
        monkeypatch.setenv("OPENAI_API_KEY", "none")
        return Twin(case, play.url, tmp_path_factory.mktemp(mode), is_durable=mode != "plain")

    def judge(case, **modes):
        judge, play = Judge(case), provider.play(case.script)
        faults = judge.faults("plain", play_plain(twin_of(case, play, "plain")), play.report())
        for mode, start in modes.items():
            with Engine() as engine:
                play = provider.play(case.script, lambda: engine.now().timestamp())
                twin = twin_of(case, play, mode)
                faults += judge.faults(mode, finish(engine, twin, start(engine, twin, play)), play.report())
        if faults:
            pytest.fail("\n".join(faults), pytrace=False)

    return judge


@pytest.mark.parametrize(
    "case", [pytest.param(case, id=id, marks=() if case.ci else pytest.mark.interop) for id, case in CASES.items()]
)
def test_the_twins_agree(case, judge):
    judge(
        case,
        durable=lambda engine, twin, _: submit(engine, twin, case.budget),
        rerun=lambda engine, twin, _: submit(engine, twin, case.budget, rerun=True),
    )


@pytest.mark.parametrize(
    "id", sorted(path.stem for path in parked.FOLDER.glob("*.json") if not path.name.startswith("ai-"))
)
def test_an_agent_that_a_released_sdk_has_parked_ends_and_repeats_no_call(id, judge):
    case = replace(CASES[id], differs=[*CASES[id].differs, "usage"], why="Earlier releases stored no usage of tools.")
    judge(case, upgraded=lambda engine, twin, play: parked.plant(engine, twin, play, case))
