import reporter

SECRET_KEY = "x"
ALLOWED_HOSTS = ["depot.example"]
ROOT_URLCONF = "depot.urls"
INSTALLED_APPS = ["depot"]
MIDDLEWARE = ["django.middleware.common.CommonMiddleware"]
