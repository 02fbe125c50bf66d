"""Creates the outbox table."""

from typing import Any

from django.core.management import CommandError
from django.db import migrations, models


def require_empty(apps: Any, editor: Any) -> None:
    if count := apps.get_model("leasehold", "OutboxTask").objects.using(editor.connection.alias).count():
        raise CommandError(
            f"cannot drop the table, because leasehold_outbox still has {count} task(s); "
            "run leasehold_worker to send them, or delete the rows"
        )


class Migration(migrations.Migration):  # type: ignore[misc]
    initial = True

    operations = (
        migrations.CreateModel(
            name="OutboxTask",
            fields=[
                ("id", models.CharField(max_length=64, primary_key=True, serialize=False)),
                ("backend", models.CharField(max_length=255)),
                ("request", models.TextField()),
                ("payload", models.BinaryField()),
                ("due_ms", models.BigIntegerField(db_index=True, null=True)),
                ("error", models.TextField(default="")),
            ],
            options={"db_table": "leasehold_outbox", "default_permissions": ()},
        ),
        migrations.RunPython(migrations.RunPython.noop, require_empty, hints={"model_name": "outboxtask"}),
    )
