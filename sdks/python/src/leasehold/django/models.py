"""The table of the transactional outbox."""

from django.db import models


class OutboxTask(models.Model):  # type: ignore[misc]
    """An enqueued task that the server has not acknowledged yet. On SQLite, a row briefly outlives that."""

    id = models.CharField(max_length=64, primary_key=True)
    """The id of the task's result, which contains the time of the enqueue."""
    backend = models.CharField(max_length=255)
    """The alias in `TASKS`."""
    request = models.TextField()
    """The create request as JSON, without the payload."""
    payload = models.BinaryField()
    """The arguments, encrypted if the backend's codec encrypts."""
    due_ms = models.BigIntegerField(db_index=True, null=True)
    """When a worker next tries to send it, as Unix time. Null once the task is too old to send."""
    error = models.TextField(default="")
    """Why the last try failed. An outage of the whole server is not recorded."""

    class Meta:
        db_table = "leasehold_outbox"
        default_permissions = ()
