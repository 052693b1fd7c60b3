"""Django, which sets its session to UTC, while the pipeline's zone is Berlin."""

import io
import os

import django
from checks import check, rows
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.db.models import Count, Sum
from django.db.models.functions import TruncMonth

database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "DISABLE_SERVER_SIDE_CURSORS": True}
settings.configure(DATABASES={"default": database}, USE_TZ=True, TIME_ZONE="America/Lima")
django.setup()

check("tables", connection.introspection.table_names())

source = io.StringIO()
call_command("inspectdb", "things", "sales", stdout=source)
# Only PostgreSQL's tables have NOT NULL.
lines = source.getvalue().replace(", blank=True, null=True", "").replace("blank=True, null=True", "").splitlines()
check("inspectdb", *(line for line in lines if line and not line.startswith("#")))

# The generated model, with the key and the application that Django demands.
completed = source.getvalue().replace("managed = False", "app_label = 'shop'")
completed = "\n".join("    id = models.BigIntegerField(primary_key=True)" if line.startswith("    id =") else line for line in completed.splitlines())
module: dict[str, object] = {"__name__": __name__}
exec(completed, module)  # noqa: S102 - the generated model is what is tested
sales = django.apps.apps.all_models["shop"]["sales"].objects

rows("rows", sales.filter(city="Oslo", id__lt=8).order_by("id").values_list().iterator())
check("get", sales.get(pk=7).at, sales.count(), sales.filter(city="Rome").exists())
months = sales.annotate(month=TruncMonth("at")).values("month").annotate(n=Count("id"), total=Sum("amount")).order_by("month")
check("sums by month", *months)
