"""Renders JSON [values, templates] from stdin with Jinja2 and Ansible's options. Prints the texts, with null for an error."""

import functools
import json
import sys
import warnings
from collections.abc import Iterator

import jinja2


class Undefined(jinja2.StrictUndefined, jinja2.ChainableUndefined):
    """In Ansible, a key of something undefined can have a default."""


def listed(function):
    """Ansible turns the generators of filters into lists."""

    @functools.wraps(function)
    def wrapper(*args, **keywords):
        result = function(*args, **keywords)
        return list(result) if isinstance(result, Iterator) else result

    return wrapper


def render(text):
    try:
        return environment.from_string(text).render(values)
    except Exception:
        return None


warnings.simplefilter("ignore")
environment = jinja2.Environment(
    trim_blocks=True,
    keep_trailing_newline=True,
    undefined=Undefined,
    optimized=False,
    finalize=jinja2.pass_context(lambda _, value: "" if value is None else value),
)
# Markup would escape the text that is added to it. A unit is not HTML.
for name in ["safe", "escape", "tojson"]:
    environment.filters["markup_" + name] = environment.filters[name]
    environment.filters[name] = lambda value, name=name: str(environment.call_filter("markup_" + name, value))
environment.filters = {name: listed(function) for name, function in environment.filters.items()}
values, templates = json.load(sys.stdin)
json.dump([render(text) for text in templates], sys.stdout)
