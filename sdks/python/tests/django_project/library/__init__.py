"""A Django project of one app, for the tests of the backend, the command and the test kit."""
