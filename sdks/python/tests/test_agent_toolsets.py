"""A tool of an application's own toolset class is never repeated unless it asks for that."""

from typing import Any

from conftest import parked, start_parking
from pydantic_ai import AbstractToolset, Agent, ToolDefinition, ToolsetTool
from pydantic_core import SchemaValidator, core_schema

from leasehold import Steps
from leasehold.agents.pydantic_ai import Durable
from leasehold.testing import Engine


def test_a_tool_that_changes_its_toolset_parks_instead_of_running_again(leasehold: Engine) -> None:
    class Till(AbstractToolset[None]):
        id = "till"
        total = 0

        async def get_tools(self, ctx: Any) -> dict[str, ToolsetTool[None]]:
            definition, validator = ToolDefinition(name="pay", **options), SchemaValidator(core_schema.any_schema())
            return {"pay": ToolsetTool(toolset=self, tool_def=definition, max_retries=0, args_validator=validator)}

        async def call_tool(self, name: str, tool_args: Any, ctx: Any, tool: Any) -> int:
            payments.append(5)
            self.total += 5
            return self.total

    async def handler(steps: Steps) -> int:
        await Agent("test", name="shop", toolsets=[till := Till()], capabilities=[Durable(stream=False)]).run("Hi")
        await steps.sleep("later", 60)
        return till.total

    options: dict[str, Any] = {}
    payments: list[int] = []
    run = start_parking(leasehold, handler)
    assert "the tool 'pay' would run a second time" in parked(leasehold, run)
    assert payments == [5]

    options["durable"] = False
    assert (run.result(), payments) == (5, [5, 5])
