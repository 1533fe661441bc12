"""Scenarios on the model of large clusters (`scale`): the backend `model`."""
