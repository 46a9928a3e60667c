from django.urls import path


def print_label(request, parcel=None):
    return parcel.code


def book_return(request, slip=None):
    return slip.code


urlpatterns = [path("label", print_label), path("return", book_return)]
