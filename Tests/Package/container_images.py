"""Leasehold's image, built as the manual says, and stand-ins for the public images that the shipped files name."""

import json
import os

import debian_programs
from container_engines import Docker
from debian_package import output, slim_debian
from harness import REPOSITORY, leasehold, run, wait_until
from shipped import image_instructions
from task_pages import blocks, quoted

PACKAGE_SECONDS = 300
START_SECONDS = 12
POLL_SECONDS = 0.5
BASE = image_instructions()["ARG"].split("=")[1]
INSTALL = "RUN apt-get install --yes --no-install-recommends"
# The engine has no network. The base has the downloads for these.
STAND_INS = {
    "python:3-slim": f"{INSTALL} python3",
    "nginxinc/nginx-unprivileged:stable": f"""{INSTALL} nginx
        RUN rm /etc/nginx/sites-enabled/default && ln -sf /dev/stderr /var/log/nginx/error.log && \\
            printf '%s\\n' 'pid /tmp/nginx.pid; events {{ }} http {{ access_log off; include /etc/nginx/conf.d/*.conf;' \\
            $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${{kind}}_temp_path /tmp/$kind;"; done) '}}' \\
            >/etc/nginx/nginx.conf
        USER 101
        STOPSIGNAL SIGQUIT
        CMD ["nginx", "-g", "daemon off;"]""",
    "localhost/pause:1": 'USER 65535\nENTRYPOINT ["sleep", "infinity"]',
}


def own_image():
    return blocks("docs/containers.md", "Build the image")[0][0].split("--tag ")[1].split()[0]


def in_checkout(engine, commands, **variables):
    """Pastes commands into a shell in the test's copy of the repository."""
    settings = [f"{name}={value}" for name, value in variables.items()]
    return engine.shell("env", f"--chdir={engine.space.path}", *settings, "bash", "-ec", commands)


def wait_for_success(engine, command):
    """Repeats a command beside the engine until it succeeds."""
    last = None

    def succeeds():
        nonlocal last
        last = run(*engine.inside, *command, input="")
        return last.returncode == 0

    wait_until(succeeds, lambda: f"the success of {command} ({last.stdout}{last.stderr})", START_SECONDS, POLL_SECONDS)


def build_own_image(engine):
    engine.shell("sh", "-c", f"tar -c -C {slim_debian()} . | {engine.name} import - {BASE}")
    parts = [REPOSITORY / "Config", REPOSITORY / "Examples", REPOSITORY / "docs", *REPOSITORY.glob("*.md")]
    output("cp", "-r", *parts, engine.space.path)
    (commands,), _ = blocks("docs/containers.md", "Build the image")
    package, build = commands.splitlines()
    # The engine's namespaces hide the list of installed packages.
    output("env", f"--chdir={engine.space.path}", f"LEASEHOLD={os.path.abspath(leasehold())}", "DPKG_DEB_COMPRESSOR_TYPE=none",
           "bash", "-ec", package, seconds=PACKAGE_SECONDS)
    flags = quoted("docs/containers.md", "^--format") if engine.name == "podman" else ""
    in_checkout(engine, build.replace("docker build", f"{engine.name} build {flags} --network host"), BUILDAH_ISOLATION="chroot")


def docker_with_images(space, stand_ins):
    """A running Docker with Compose, Leasehold's image, and these others."""
    docker = Docker(space, megabytes=6_000, file_system="ext4").start()
    compose = debian_programs.of_unstable(["docker-compose"])
    plugins = [f"{files}/usr/libexec/docker/cli-plugins" for files in (docker.files, compose)]
    docker.outside("/run/user/.docker/config.json").write_text(json.dumps({"cliPluginsExtraDirs": plugins}))
    build_own_image(docker)
    for name in stand_ins:
        docker.build(name, f"FROM {BASE}\n{STAND_INS[name]}\n", buildkit=True, flags=["--network", "host"])
    return docker
