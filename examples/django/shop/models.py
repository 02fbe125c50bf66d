"""The shop's tables."""

from django.db import models


class Order(models.Model):
    email = models.EmailField()
    items = models.PositiveIntegerField(default=1)
