"""Hooks in packages whose failures `logging` does not see, or not with their exception, and the hooks of `logs`.

Most frameworks log the exception of a failed request or task, and need nothing here. A hook is set when the program
imports the package, be that before or after `install()`. `make compatibility` shows which hooks are needed.
"""

from __future__ import annotations

import contextlib
import functools
import sys
import traceback

from aggregator.client.handover import is_daemon_process
from aggregator.client.logs import (
    hide_own_frame,
    separate_threads,
    share_with_loops,
    share_with_pools,
    share_with_tasks,
)
from aggregator.client.marks import inherit_report, pickle_with_report, replaces_line
from aggregator.client.own_code import calling_files
from aggregator.client.printed import is_drawn

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from importlib.machinery import ModuleSpec
    from types import ModuleType
    from typing import Any

    from aggregator.client.hooks import Hooks
    from aggregator.client.settings import Settings

SERVER_ERROR = 500


class Frameworks:
    """Sets the hooks of packages that are imported, and finds those that will be."""

    def __init__(self, hooks: Hooks) -> None:
        self._hooks = hooks
        self._waiting: dict[str, Callable[[Any], None]] = {
            "flask.signals": self._connect,  # in debug mode, Flask does not log
            "django.core.signals": self._connect,  # settings may switch off the logger of Django
            "starlette._exception_handler": self._hook_starlette,
            # `logging.config.dictConfig` disables the loggers of the server and of the worker
            "starlette.middleware.errors": self._hook_failures_of_starlette,
            "celery.signals": self._hook_celery,
            "celery.worker.request": lambda module: hooks.killed_tasks.hook(module),
            "celery.worker.consumer.consumer": lambda module: hooks.killed_tasks.hook_consumer(module),
            "rq.worker": lambda module: hooks.killed_tasks.hook_rq(module),
            "hydra._internal.utils": self._hook_hydra,
            "django.core.management.base": self._hook_django_commands,
            "rich.traceback": self._hook_rich,  # Streamlit draws its exceptions with it.
            "multiprocessing.util": self._hook_end_of_children,
            "multiprocessing.pool": lambda module: self._hook_failed_work(module.ExceptionWithTraceback),
            "multiprocessing.reduction": self._hook_results,
            "concurrent.futures._base": lambda module: hooks.futures.hook(module),
            "concurrent.futures.process": lambda module: self._hook_failed_work(
                module._ExceptionWithTraceback
            ),
            "joblib.externals.loky.process_executor": lambda module: self._hook_failed_work(
                module._ExceptionWithTraceback
            ),
            "multiprocessing.spawn": self._hook_start_of_children,
            "joblib.externals.loky.backend.spawn": self._hook_start_of_children,
            "loky.backend.spawn": self._hook_start_of_children,
            "starlette.applications": lambda module: share_with_tasks(module.Starlette),
            "django.core.handlers.asgi": lambda module: share_with_tasks(module.ASGIHandler),
            "asyncio.base_events": share_with_loops,
            "concurrent.futures.thread": share_with_pools,
            "threading": separate_threads,
        }

    def add(self, module: str, hook: Callable[[Any], None]) -> None:
        self._waiting[module] = hook

    def set(self) -> None:
        for name in list(self._waiting):
            if name in sys.modules:
                self._hook(name, sys.modules[name])
        if shell := _find_shell():
            shell.events.register("post_run_cell", self._on_cell)
        sys.meta_path.insert(0, self)  # pyright: ignore[reportArgumentType] - it needs only `find_spec`

    def remove(self) -> None:
        """Find no more packages. The hooks that are set report nothing any more."""
        if self in sys.meta_path:
            sys.meta_path.remove(self)  # pyright: ignore[reportArgumentType]
        if shell := _find_shell():
            shell.events.unregister("post_run_cell", self._on_cell)

    def find_spec(
        self, name: str, path: Any = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Let another finder find the module, and set the hook once it is loaded."""
        if name not in self._waiting:
            return None
        finders = (finder for finder in list(sys.meta_path) if finder is not self)
        specs = (finder.find_spec(name, path, target) for finder in finders)
        spec = next(filter(None, specs), None)
        loader: Any = getattr(spec, "loader", None)

        def exec_module(module: ModuleType) -> None:
            load(module)
            if module.__name__ == name:  # the loader of a zip file loads other modules, too
                self._hook(name, module)

        # if the loader is unusual, the program can still import the module
        with contextlib.suppress(Exception):
            load = loader.exec_module
            loader.exec_module = exec_module
        return spec

    def _hook(self, name: str, module: ModuleType) -> None:
        with contextlib.suppress(Exception):  # another version of the package
            self._waiting.pop(name)(module)

    def _on_cell(self, result: Any) -> None:
        self._hooks.capture("logging", result.error_in_exec)

    def _connect(self, signals: Any) -> None:
        signals.got_request_exception.connect(self._on_failed_request, weak=False)

    def _on_failed_request(
        self, sender: object = None, exception: BaseException | None = None, **extra: Any
    ) -> None:
        self._hooks.capture("logging", exception or sys.exc_info()[1], extra=extra)

    def _hook_starlette(self, module: Any) -> None:
        """`HTTPException(503)` becomes a response, and nobody logs it."""
        look_up = module._lookup_exception_handler

        def look_up_handler(handlers: Any, exception: Exception) -> Any:
            status = getattr(exception, "status_code", 0)
            if isinstance(status, int) and status >= SERVER_ERROR:
                self._hooks.capture("logging", exception, extra={"status_code": status})
            return look_up(handlers, exception)

        module._lookup_exception_handler = look_up_handler

    def _hook_failures_of_starlette(self, module: Any) -> None:
        """This module makes a `Request` only while it handles an exception that nobody else has caught."""
        make_request = module.Request

        def make_failed_request(*args: Any, **kwargs: Any) -> Any:
            self._on_failed_request()
            return make_request(*args, **kwargs)

        module.Request = make_failed_request

    def _hook_hydra(self, module: Any) -> None:
        """If `instantiate` fails, Hydra prints no traceback. It asks this only while it handles a crash."""
        is_under_debugger = module.is_under_debugger

        def report_and_answer() -> bool:
            if exception := sys.exc_info()[1]:
                self._hooks.capture_end(exception)
            return is_under_debugger()

        module.is_under_debugger = report_and_answer

    def _hook_django_commands(self, module: Any) -> None:
        """For a `CommandError`, Django writes one line and exits."""
        write = module.OutputWrapper.write

        @functools.wraps(write)
        def report_and_write(*args: Any, **kwargs: Any) -> Any:
            exception: Any = sys.exception()
            is_final = sys._getframe(1).f_code.co_name == "run_from_argv"  # pyright: ignore[reportPrivateUsage]
            if is_final and isinstance(exception, module.CommandError) and exception.returncode:
                self._hooks.capture_exit(exception)
            return write(*args, **kwargs)

        module.OutputWrapper.write = report_and_write

    def _hook_rich(self, module: Any) -> None:
        """Each way to draw a traceback begins with `extract`."""
        extract = module.Traceback.extract.__func__

        @functools.wraps(extract)
        def report_and_extract(
            cls: type, exc_type: Any, exc_value: Any, *args: Any, **kwargs: Any
        ) -> Any:
            is_reported = is_drawn(exc_value, sys._getframe(1))  # pyright: ignore[reportPrivateUsage]
            with self._hooks.print_exception(exc_value if is_reported else None):
                return extract(cls, exc_type, exc_value, *args, **kwargs)

        module.Traceback.extract = classmethod(report_and_extract)

    def _hook_celery(self, signals: Any) -> None:
        signals.task_failure.connect(self._on_failed_task, weak=False)

    def _on_failed_task(self, sender: Any = None, **_: Any) -> None:
        exception = sys.exc_info()[1]  # the signal has a substitute if Celery cannot pickle it
        expected: Any = tuple(getattr(sender, "throws", ()))
        if not isinstance(exception, expected):
            self._hooks.capture("logging", exception)

    def _hook_end_of_children(self, util: Any) -> None:
        """An exception that ends a child is only printed, after the child has called this function."""
        bootstrap = util.process.BaseProcess._bootstrap.__code__
        if "print_exc" in bootstrap.co_names and "_exit_function" not in bootstrap.co_names:
            self._hook_printing_in(bootstrap)
            return
        exit_function = util._exit_function

        @functools.wraps(exit_function)
        def exit_child(*args: Any, **kwargs: Any) -> None:
            if exception := sys.exc_info()[1]:
                self._hooks.capture_end(exception)
            exit_function(*args, **kwargs)

        util._exit_function = exit_child

    def _hook_printing_in(self, bootstrap: object) -> None:
        """Newer versions of Python call that function only when the exception is gone."""
        print_exc = traceback.print_exc

        @functools.wraps(print_exc)
        def report_and_print(*args: Any, **kwargs: Any) -> None:
            exception = sys.exc_info()[1]
            catcher = exception.__traceback__ if exception else None
            if exception and catcher and catcher.tb_frame.f_code is bootstrap:
                self._hooks.capture_end(exception)
            print_exc(*args, **kwargs)

        traceback.print_exc = report_and_print

    def _hook_failed_work(self, carrier: Any) -> None:
        """A pool's worker sends its exception to the parent in this class. The parent may then kill the worker."""
        initialise = carrier.__init__

        @functools.wraps(initialise)
        def report_and_initialise(instance: Any, exception: Any, *args: Any, **kwargs: Any) -> None:
            with self._hooks.guard:
                if not inherit_report(exception) and replaces_line(exception):
                    self._hooks.capture("logging", exception)  # The parent could not withdraw the line.
            initialise(instance, exception, *args, **kwargs)

        def release_and_reduce(instance: Any, protocol: int) -> tuple[Any, ...]:
            """Only `pickle` calls this. joblib's threads use the class too, and their lines must stay held."""
            reduced = instance.__reduce__()
            with contextlib.suppress(Exception):
                self._hooks.client.release_held()
                reduced = pickle_with_report(reduced, instance.exc)
            return reduced

        carrier.__init__, carrier.__reduce_ex__ = report_and_initialise, release_and_reduce

    def _hook_results(self, reduction: Any) -> None:
        """The worker of a `Pool` pickles each result. A hook in its queue would miss an initializer's `install()`."""
        dumps = reduction.ForkingPickler.dumps.__func__

        @functools.wraps(dumps)
        def hand_over_and_dump(*args: Any, **kwargs: Any) -> Any:
            if is_daemon_process() and self._hooks.is_set("wait"):
                with contextlib.suppress(Exception):
                    # The frame between this function and the pool is `SimpleQueue.put`.
                    if sys._getframe(2).f_globals["__name__"] == "multiprocessing.pool":  # pyright: ignore[reportPrivateUsage]
                        self._hooks.client.worker.end_task()
            try:
                return dumps(*args, **kwargs)
            except BaseException as exception:
                hide_own_frame(exception)
                raise

        reduction.ForkingPickler.dumps = classmethod(hand_over_and_dump)

    def _hook_start_of_children(self, spawn: Any) -> None:
        """A child that does not start by a fork knows nothing of an `install()` in the main function."""
        get_data = spawn.get_preparation_data

        @functools.wraps(get_data)
        def get_preparation_data(*args: Any, **kwargs: Any) -> dict[str, Any]:
            return {**get_data(*args, **kwargs), "aggregator": Installation(self._hooks.client.settings)}

        spawn.get_preparation_data = get_preparation_data


class Installation:
    """When a new process unpickles this, it installs the library there with the same settings, if it finds it."""

    def __init__(self, settings: Settings) -> None:
        self._arguments = vars(settings)

    def __reduce__(self) -> tuple[Callable[[str], None], tuple[str]]:
        call = f"import aggregator; aggregator.install(**{self._arguments!r})"
        call += f"; list(map(aggregator.client.own_code.add_calling_file, {sorted(calling_files)!r}))"
        return exec, (f"try: {call}\nexcept Exception: pass",)


def _find_shell() -> Any:
    """The shell of IPython or of a notebook. It catches the errors of its cells."""
    ipython = sys.modules.get("IPython")
    return ipython.get_ipython() if ipython else None
