from .framework import task

urlpatterns = []


@task
def beside_views():
    return "found"
