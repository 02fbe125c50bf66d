"""The shop's only view, with its route."""

from datetime import timedelta

from django.core.exceptions import BadRequest
from django.db import transaction
from django.http import JsonResponse
from django.urls import path

from .models import Order
from .tasks import mail_customer


@transaction.atomic
def place_order(request):
    order = Order.objects.create(email=request.POST["email"], items=int(request.POST["items"]))
    receipt = mail_customer.enqueue(order.pk, "Your receipt")
    mail_customer.using(run_after=timedelta(days=7)).enqueue(order.pk, "How was it?")
    if order.items > 10:
        raise BadRequest("out of stock")  # rolls back the order and both tasks
    return JsonResponse({"receipt": receipt.id})


urlpatterns = [path("orders", place_order)]
