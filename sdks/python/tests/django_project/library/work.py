from leasehold import Worker

from .models import Book

worker = Worker(grace=0.2, lease=3)


@worker.on("title")
def title(pk):
    return Book.objects.get(pk=pk).title
