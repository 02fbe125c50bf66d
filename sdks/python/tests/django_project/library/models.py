from django.db import models


class Book(models.Model):
    title = models.TextField(unique=True)


def titles():
    return list(Book.objects.order_by("pk").values_list("title", flat=True))
