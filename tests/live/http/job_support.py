"""A server with fake jobs and client nodes, in virtual time."""

from msgspec.structs import replace

from swimnomad.live.agent.state_watch import StateWatch
from swimnomad.live.http.app import create_app
from swimnomad.nomad.api.acl import Policy
from swimnomad.nomad.config.blocks import AclConfig
from swimnomad.nomad.jobs.scheduler import JobScheduler
from swimnomad.nomad.state.commands import RegisterNode, UpsertPolicies, UpsertTokens
from tests.agent_world import AgentWorld
from tests.live.http.http_support import server
from tests.live.http.test_state_endpoints import Site
from tests.nomad.consensus_fakes import LoneRaft, apply, replicated
from tests.nomad.state.state_support import node, token


def job(count=3, image="v1", **fields):
    task = {"Name": "server", "Driver": "docker", "Config": {"image": image}}
    group = {"Name": "app", "Count": count, "Tasks": [task]}
    return {"Job": {"ID": "web", "Datacenters": ["dc1"], "TaskGroups": [group], **fields}}


class JobSite(Site):
    def __init__(self, nodes=2, *, acl=False):
        config = server(1, expect=1)
        config = replace(
            config, server=replace(config.server, fake_jobs=True), acl=AclConfig(enabled=acl)
        )
        raft = LoneRaft.at(config.advertised("rpc"))
        kept = replicated(raft, StateWatch(raft.state), acl_enabled=acl)
        agent = AgentWorld().start(config, None, kept)
        self.state, self.services, self.app = raft.state, agent.services, create_app(agent.agent)
        self.kept, self.scheduler = kept, JobScheduler(kept, self.services)
        for number in range(1, nodes + 1):
            self.add_node(number)

    def add_node(self, number, **fields):
        apply(self.state, RegisterNode(node(number, status="ready", **fields)))

    def token_for(self, rules):
        """Set the rules of the test's client token and return its secret."""
        made = token(1, type="client", policies=("only",))
        apply(self.state, UpsertPolicies((Policy(name="only", rules=rules),)))
        apply(self.state, UpsertTokens((made,)))
        return made.secret_id

    async def settle(self, seconds=0.0):
        """Advance time, then run all scheduler work that is due."""
        await self.services.sleep(seconds)
        for _ in range(50):
            before = self.state.last_index
            await self.scheduler.run_round()
            if self.state.last_index == before:
                return
        raise AssertionError("the scheduler does not come to rest")

    async def read(self, path):
        answer = await self.get(f"/v1/{path}")
        assert answer.status == 200, answer.text
        return answer.json

    async def write(self, path, body=None, method="PUT"):
        answer = await self.ask(method, f"/v1/{path}", body)
        assert answer.status == 200, answer.text
        await self.settle()
        return answer.json if answer.body else None

    async def running(self, field="NodeName"):
        allocs = await self.read("allocations")
        return sorted(one[field] for one in allocs if one["ClientStatus"] == "running")
