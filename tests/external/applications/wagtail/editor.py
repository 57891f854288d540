"""Edits pages in Wagtail's admin until standard input closes, or with the argument `search` looks for each of them."""

import select
import sys

import django

django.setup()

from django.contrib.auth.models import User  # noqa: E402
from django.test import Client  # noqa: E402
from wagtail.models import Page  # noqa: E402


def edit() -> None:
    browser = Client()
    browser.force_login(User.objects.create_superuser("editor"))
    home = Page.objects.get(depth=2)

    def publish(path: str, title: str, slug: str) -> None:
        response = browser.post(f"/admin/pages/{path}/", {"title": title, "slug": slug, "action-publish": "1"})
        assert response.status_code == 302, response

    for number in range(10_000):
        slug = f"page{number}"
        publish(f"add/home/homepage/{home.id}", f"draft{number}", slug)
        # Wagtail's own tasks for two versions of one page must not overlap.
        is_last = select.select([sys.stdin], [], [], 0)[0]
        while not is_last and not Page.objects.search(f"draft{number}").count():
            is_last = select.select([sys.stdin], [], [], 1)[0]
        if is_last or select.select([sys.stdin], [], [], 2)[0]:
            return
        publish(f"{Page.objects.get(slug=slug).id}/edit", f"final{number}", slug)
        print(number, flush=True)


def search() -> None:
    pages = Page.objects.filter(title__startswith="final")
    for page in pages:
        assert list(Page.objects.search(page.title)) == [page], f"{page.title} is not in the index"
        assert not Page.objects.search(page.title.replace("final", "draft")).count(), f"{page.title} is stale"
    print(len(pages))


search() if sys.argv[1:] == ["search"] else edit()
