"""Tests for Django's own runner."""

from datetime import timedelta

from django.core import mail
from django.test import TestCase
from leasehold.django.testing import Engine

from .models import Order
from .tasks import mail_customer


def mails_to_ann():
    return [message.subject for message in mail.outbox if message.to == ["ann@example.com"]]


class OrderTests(TestCase):
    def setUp(self):
        self.leasehold = self.enterContext(Engine())

    def test_an_order_gets_two_mails(self):
        self.client.post("/orders", {"email": "ann@example.com", "items": 1})
        self.leasehold.advance()
        assert mails_to_ann() == ["Your receipt"]
        self.leasehold.advance(timedelta(days=8))
        assert mails_to_ann() == ["Your receipt", "How was it?"]

    def test_a_refused_order_enqueues_nothing(self):
        assert self.client.post("/orders", {"email": "ann@example.com", "items": 11}).status_code == 400
        self.leasehold.advance()
        assert self.leasehold.client.call("search_executions", lane="mail")["items"] == []


class MailTests(TestCase):
    def setUp(self):
        self.leasehold = self.enterContext(Engine(eager=True))

    def test_one_mail_is_sent(self):
        order = Order.objects.create(email="ann@example.com")
        assert mail_customer.enqueue(order.pk, "Hello").return_value == 1
