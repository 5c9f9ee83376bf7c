"""Calls the tasks of tasks.py, and prints their results."""
from celery import chain, group
from tasks import add, patient

print(add.delay(2, 3).get(timeout=20))
print(chain(add.s(1, 1), add.s(10))().get(timeout=20))
print(sorted(group(add.s(i, i) for i in range(4))().get(timeout=20)))
print(patient.delay().get(timeout=20))
# The worker holds these tasks until they are due. They are more than its prefetch.
for i in range(20):
    add.apply_async((i, i), countdown=3600)
print(add.delay(4, 5).get(timeout=20))
