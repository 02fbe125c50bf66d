"""Tests for pytest-django."""

from datetime import timedelta
from unittest.mock import patch

from .models import Order
from .tasks import mail_customer


def test_one_mail_is_sent(db, leasehold):
    order = Order.objects.create(email="ann@example.com")
    result = mail_customer.enqueue(order.pk, "Hello")
    leasehold.advance()  # runs the task
    result.refresh()
    assert result.return_value == 1


def test_a_failed_mail_is_retried(db, leasehold):
    order = Order.objects.create(email="ann@example.com")
    result = mail_customer.enqueue(order.pk, "Hello")
    with patch("shop.tasks.send_mail", side_effect=ConnectionError):
        leasehold.advance()
    leasehold.advance(timedelta(minutes=11))  # skips the backoff
    result.refresh()
    assert (result.status, result.attempts) == ("SUCCESSFUL", 2)
    assert result.errors[0].exception_class is ConnectionError


def test_the_owner_gets_a_daily_report(db, leasehold, mailoutbox):
    leasehold.advance(timedelta(days=1))
    assert mailoutbox[0].subject == "Orders: 0"
