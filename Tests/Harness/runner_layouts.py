"""Shell scripts that do to a runner's folder what the runners of GitHub Actions, GitLab and Jenkins do. They follow the runners'
sources, and what GitLab Runner 19.4 was seen to leave."""

SECRET = "credentials"


class Runner:
    """`folder` is what a user gives to `watch`. A job is named after its project."""

    def __init__(self, home):
        self.home = home

    def install(self):
        raise NotImplementedError

    def begin(self, job):
        """Starts a job, up to its checkout."""
        raise NotImplementedError

    def end(self, job):
        raise NotImplementedError

    def workspace(self, job):
        raise NotImplementedError

    def needs(self, job):
        """The files that the job's steps read."""
        return [self.workspace(job) / "README"]

    def mounts(self, job):
        """The folders that the runner mounts into a job's container."""
        raise NotImplementedError

    def own_files(self):
        return []

    def checkout(self, job):
        workspace = self.workspace(job)
        return f"mkdir -p {workspace}/.git/objects; echo ref > {workspace}/.git/HEAD; echo {job} > {workspace}/README; "

    def past_job(self, job, days, megabytes=0):
        """Leaves what a job has left that many days ago."""
        output = f"head -c {megabytes}M /dev/zero > {self.workspace(job)}/output; "
        mark = f"mark=$(mktemp -p {self.home}); touch -d '0.05 seconds ago' $mark; "
        aging = f"find {self.folder} -newer $mark -exec touch -d '{days} days ago' {{}} +; rm $mark; "
        return mark + self.begin(job) + output + self.end(job) + aging


class GitHub(Runner):
    name = "GitHub Actions"

    def __init__(self, home):
        super().__init__(home)
        self.folder = home / "actions-runner"
        self.work = self.folder / "_work"

    def own_files(self):
        return [self.folder / name for name in (".runner", ".credentials", "config.sh", "bin/Runner.Listener",
                                                "externals/node20/bin/node", "_diag/Runner_1.log")]

    def install(self):
        return "".join(f"mkdir -p {file.parent}; echo {SECRET} > {file}; " for file in self.own_files())

    def workspace(self, job):
        return self.work / job / job

    def tool(self, job):
        return self.work / "_tool/node" / f"20.0.0-{job}"

    def action(self, job):
        return self.work / "_actions/actions" / f"setup-{job}" / "v4"

    def needs(self, job):
        return [*super().needs(job), self.action(job) / "index.js", self.tool(job) / "x64/bin/node"]

    def begin(self, job):
        record, commands = self.work / "_PipelineMapping/team" / job, self.work / "_temp/_runner_file_commands"
        tool, action = self.tool(job), self.action(job)
        return (
            f"mkdir -p {self.work}/_temp {record}; echo '{{}}' > {record}/PipelineFolder.json; mkdir -p {self.workspace(job)}; "
            f"rm -rf {self.work}/_actions; mkdir -p {action}; echo run > {action}/index.js; date > {action}.completed; "
            f"mkdir -p {commands}; {self.checkout(job)}"
            f"if ! test -e {tool}/x64.complete; then mkdir -p {tool}/x64/bin; echo node > {tool}/x64/bin/node; "
            f": > {tool}/x64.complete; fi; echo /__t/node/{tool.name}/x64/bin > {commands}/add_path_1; ")

    def end(self, job):
        return f"rm -rf {self.work}/_temp/*; "

    def mounts(self, job):
        return [self.work]


class GitLab(Runner):
    name = "GitLab Runner"

    def __init__(self, home):
        super().__init__(home)
        self.folder = home / "builds"

    def install(self):
        return f"mkdir -p {self.folder}/t1_Ab3xYz/0; "

    def workspace(self, job):
        return self.folder / "t1_Ab3xYz/0/team/tools" / job

    def needs(self, job):
        return [*super().needs(job), f"{self.workspace(job)}.tmp/gitlab_runner_env"]

    def begin(self, job):
        workspace = self.workspace(job)
        return f"mkdir -p {workspace}.tmp/git-template; touch {workspace}.tmp/gitlab_runner_env; {self.checkout(job)}"

    def end(self, job):
        archive = self.archive(job)
        return (f"mkdir -p {archive.parent}; echo zip > {archive}; echo '{{}}' > {archive.parent}/metadata.json; "
                f"rm {self.workspace(job)}.tmp/gitlab_runner_env; ")

    def archive(self, job):
        return self.home / "cache/team/tools" / job / "main-protected/cache.zip"

    def mounts(self, job):
        return [self.folder]


class Jenkins(Runner):
    name = "Jenkins"

    def __init__(self, home):
        super().__init__(home)
        self.folder = home / "agent/workspace"

    def own_files(self):
        return [self.folder / "workspaces.txt", self.folder.parent / "remoting/jarCache/0A/1B.jar"]

    def install(self):
        return "".join(f"mkdir -p {file.parent}; echo {SECRET} > {file}; " for file in self.own_files())

    def workspace(self, job):
        return self.folder / "team" / job

    def needs(self, job):
        return [*super().needs(job), f"{self.workspace(job)}@tmp/durable-1a2b3c4d/script.sh"]

    def begin(self, job):
        step = f"{self.workspace(job)}@tmp/durable-1a2b3c4d"
        return f"mkdir -p {self.workspace(job)} {step}; echo make > {step}/script.sh; {self.checkout(job)}"

    def end(self, job):
        return f"rm -r {self.workspace(job)}@tmp/durable-1a2b3c4d; "

    def mounts(self, job):
        return [self.workspace(job), f"{self.workspace(job)}@tmp"]


RUNNERS = [GitHub, GitLab, Jenkins]
