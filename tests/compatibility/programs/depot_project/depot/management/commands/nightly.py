from django.core.management.base import BaseCommand, CommandError


def import_feed():
    raise CommandError("the feed has no rows")


class Command(BaseCommand):
    def handle(self, **options):
        import_feed()
