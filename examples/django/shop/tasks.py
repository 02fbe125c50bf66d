"""The shop's background tasks."""

from django.core.mail import send_mail
from django.tasks import task

from .models import Order


@task(queue_name="mail")
def mail_customer(order_id, subject):
    order = Order.objects.get(pk=order_id)
    return send_mail(subject, f"Order {order.pk}", None, [order.email])


@task
def report():
    send_mail(f"Orders: {Order.objects.count()}", "", None, ["owner@example.com"])
