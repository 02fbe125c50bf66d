"""A shop that mails a receipt for each order, and later asks for a review."""
