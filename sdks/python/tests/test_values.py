"""A value arrives equal, or its field is named."""

import json
from dataclasses import dataclass
from datetime import date
from math import inf, nan
from typing import Annotated, Any

import pytest
from pydantic import AliasPath, BaseModel, ConfigDict, Field, PlainSerializer, SecretBytes, SecretStr, create_model

from leasehold._values import Misfit, decode, encode


def model(kind, field=..., **config):
    return create_model("Model", __config__=ConfigDict(**config), field=(kind, field))


class Approved(BaseModel):
    id: int


@dataclass
class Rejected:
    id: int


class Tree(BaseModel, extra="forbid"):
    dry_run: bool = Field(False, serialization_alias="dryRun")
    below: dict[str, list["Tree | None"]] = Field({}, serialization_alias="Below")


@pytest.mark.parametrize(
    "value",
    [
        model(bool, Field(False, serialization_alias="dryRun"))(field=True),
        model(bool, Field(False, validation_alias="dryRun"))(dryRun=True),
        model(bool, Field(validation_alias=AliasPath("flags", 1)))(flags=[False, True]),
        Tree(below={"a": [None, Tree(dry_run=True)]}),
    ],
)
def test_a_field_with_one_alias_arrives_and_keeps_its_written_key(value):
    for declared in type(value), Any:
        data = encode(value, declared).data
        assert (decode(data, type(value)), data.decode()) == (value, value.model_dump_json(by_alias=True))


@pytest.mark.parametrize(
    ("kind", "value"), [(SecretStr, "k1"), (list[SecretBytes], [b"k1"]), (float | None, inf), (Any, {"a": -inf})]
)
def test_a_lost_field_is_refused_by_its_name_also_without_a_declared_type(kind, value):
    one = model(kind)(field=value)
    for declared in list[type(one)], Any:
        with pytest.raises(Misfit, match=r"^0\.field") as refused:
            encode([one], declared)
        assert "k1" not in str(refused.value)


def test_another_class_of_a_union_and_a_plain_nan_are_refused():
    with pytest.raises(Misfit, match="vote is Rejected, but is read back as Approved"):
        encode({"vote": Rejected(1)}, dict[str, Approved | Rejected])
    with pytest.raises(Misfit, match=r"scores\.1: JSON cannot represent nan"):
        encode({"scores": [1, nan]})
    with pytest.raises(Misfit, match="a: JSON cannot represent nan"):
        encode({"a": nan}, dict[str, float])


def test_a_value_that_would_be_read_back_as_another_is_refused():
    class Swapped(BaseModel):
        one: int = Field(serialization_alias="other")
        other: int = Field(serialization_alias="one")

    class Rounded(BaseModel):
        cents: Annotated[int, PlainSerializer(lambda cents: cents / 100)] = Field(0, serialization_alias="euros")

    assert encode(date(2030, 1, 1), date | str).data == b'"2030-01-01"'
    for value, declared, fault in [
        ([nan], list[float | None], "0: JSON cannot represent nan"),
        ("2030-01-01", date | str, "is str, but is read back as date"),
        (Swapped(one=1, other=2), Swapped, "read back as another field"),
        (Rounded(cents=150), Rounded, "euros cannot be read back"),
    ]:
        with pytest.raises(Misfit, match=fault):
            encode(value, declared)


def test_loss_that_the_type_asks_for_stays(caplog):
    class Signed(Approved):
        by: SecretStr

    frozen = model(float | None, frozen=True)
    for holder, value, stored in [
        (model(SecretStr, Field(exclude=True)), "k1", None),
        (model(Annotated[SecretStr, PlainSerializer(lambda secret: secret.get_secret_value())]), "k1", "k1"),
        (model(str), "********** NaN", "********** NaN"),
        (model(Approved | int), Signed(id=1, by="ann"), {"id": 1}),
        (model(float | None, ser_json_inf_nan="null"), inf, None),
        (model(set[frozen]), {frozen(field=None)}, [{"field": None}]),
    ]:
        assert json.loads(encode(holder(field=value), holder).data).get("field") == stored
    assert caplog.messages == []


def test_an_error_hides_a_key_that_looks_like_data():
    with pytest.raises(Misfit, match=r"^\?\.card: Input should be a valid integer"):
        decode(b'{"ann@example.com": {"card": "x"}}', dict[str, dict[str, int]])
