"""Fills a new Wagtail site, and checks its tasks afterwards. It runs in `manage.py shell`."""

from pathlib import Path

from django.db import transaction
from home.models import HomePage
from wagtail.images.models import Image
from wagtail.images.tests.utils import get_test_image_file

from leasehold.django._framework import signals, task_backends
from leasehold.django.models import OutboxTask

COUNT = 15
IDS = Path("ids")


def fill():
    ids = []
    signals.task_enqueued.connect(lambda task_result, **_: ids.append(task_result.id), weak=False)
    home = HomePage.objects.get()
    for number in range(COUNT):
        with transaction.atomic():
            home.add_child(instance=HomePage(title=f"Heron {number}")).save_revision().publish()
        Image.objects.create(title=f"Heron {number}", file=get_test_image_file())
    IDS.write_text("\n".join(ids))


def verify():
    for id in IDS.read_text().split():
        result = task_backends["default"].get_result(id)
        assert result.status == "SUCCESSFUL", result.errors
    assert len(HomePage.objects.search("Heron")) == len(Image.objects.search("Heron")) == COUNT
    assert not OutboxTask.objects.exists()
