"""The shop's settings. PostgreSQL, Sentry and OpenTelemetry are configured by their own variables."""

import os

ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.views"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": os.environ.get("PGDATABASE", "shop"),
        # Connections outlive a job. They cannot outlive a request, because each request has its own greenlet.
        "CONN_MAX_AGE": 600 if "STINT_ACTION" in os.environ else 0,
    }
}

# A job does not inherit the variables of the shell that deploys it. For a password, add "PGPASSWORD": "{secret:db}".
VARIABLES = ["PGHOST", "PGPORT", "PGUSER", "PGDATABASE", "SENTRY_DSN", "OTEL_EXPORTER_OTLP_ENDPOINT"]
JOB_KEYS = {"reuse": 1000, "preload": True, "environment": {name: os.environ.get(name) for name in VARIABLES}}

TASKS = {
    "default": {
        "BACKEND": "stint.django.tasks.Backend",
        "QUEUES": ["default", "reports"],
        "OPTIONS": JOB_KEYS,
    }
}
