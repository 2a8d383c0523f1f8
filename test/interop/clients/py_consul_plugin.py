"""The pytest plugin of py-consul-suite.test.ts.

The suite starts a container of Consul for each test. This replaces the package `docker`, so that it starts the `consul`
on the PATH instead, and writes the results as JSON to the file that SUITE_REPORT names.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace


class Container:
    attrs = {"NetworkSettings": {"Ports": {"8500/tcp": [{"HostPort": "8500"}]}}}
    latest = None

    def __init__(self, _image, command, environment, **_options):
        # All agents have the same ports, and a fixture that fails may not have stopped its agent.
        if Container.latest:
            Container.latest.stop()
        self.folder = tempfile.TemporaryDirectory()
        self.log = Path(self.folder.name, "log")
        config = Path(self.folder.name, "local.json")
        config.write_text(environment["CONSUL_LOCAL_CONFIG"])
        args = ["consul", *command.split(), f"-config-file={config}"]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(args, stdout=log, stderr=log)
        Container.latest = self

    def reload(self):
        pass

    def logs(self):
        return self.log.read_bytes()

    def stop(self):
        self.process.kill()
        self.process.wait()

    def remove(self):
        self.folder.cleanup()


class DockerClient:
    containers = SimpleNamespace(run=Container)


class DockerError(Exception):
    pass


sys.modules["docker"] = SimpleNamespace(DockerClient=DockerClient, from_env=DockerClient)
sys.modules["docker.errors"] = SimpleNamespace(APIError=DockerError, NotFound=DockerError)

results = {"passed": [], "skipped": [], "failed": []}


def pytest_runtest_logreport(report):
    if report.failed:
        results["failed"].append([report.nodeid, report.longreprtext])
    elif report.skipped or report.when == "call":
        results[report.outcome].append(report.nodeid)


def pytest_sessionfinish():
    Path(os.environ["SUITE_REPORT"]).write_text(json.dumps(results))
