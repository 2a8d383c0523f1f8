/**
 * Three durable servers with mutual TLS, gossip encryption and default deny, real client agents, and the simulated
 * ones.
 */
import { randomBytes } from 'node:crypto'
import { type Disposables, stop } from '../../src/base/disposables.ts'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../test/support/certificates.ts'
import { freePorts, pickPorts } from '../../test/support/ports.ts'
import { makeDataFolder, type Product } from '../table/agents.ts'
import { registrationOf } from './agents/anti-entropy.ts'
import type { Deadline } from './deadline.ts'
import { Fleet } from './fleet.ts'
import { inParallel } from './in-parallel.ts'
import { MANAGEMENT_TOKEN, RealAgent } from './real-agent.ts'
import { RealClients, realClientAddress } from './real-clients.ts'
import type { AgentKind, ShardStatus } from './shard-messages.ts'
import {
  agentRules,
  agentToken,
  FIRST_STAGE,
  HIDDEN_NODE,
  type Instance,
  instanceId,
  MARKER_NODE,
  nodeName,
  SHARED_SERVICE,
  type Size,
  type Stage,
  Workload,
} from './workload.ts'

const SERVERS = 3
const POLICY = 'agents'
const TOKENS_IN_FLIGHT = 64
/** Their nodes, instances and checks fit the 128 operations of a transaction. */
const AGENTS_PER_TRANSACTION = 3
const TRANSACTIONS_IN_FLIGHT = 8

export interface DatacenterOptions {
  product: Product
  size: Size
  raftMultiplier: number
  /** The number of generator processes. */
  shards?: number
  /** Writes the agents' instances in transactions beforehand, which is quicker than their own registrations. */
  isPreloaded?: boolean
  /** Whose client agents are simulated; by default the product's own. */
  agentKind?: AgentKind
  /** The number of real client agents that watch services like the simulated ones. */
  realClients?: number
  /** The percentage of a core that each server gets while it recovers from a failure. */
  cpuQuota?: number
}

export class Datacenter {
  readonly workload: Workload
  readonly servers: RealAgent[]
  /** Started by a scenario. */
  readonly client: RealAgent
  readonly fleet: Fleet
  readonly realClients: RealClients
  #stage = FIRST_STAGE
  #policyId = ''

  constructor(workload: Workload, servers: RealAgent[], client: RealAgent, fleet: Fleet, realClients: RealClients) {
    this.workload = workload
    this.servers = servers
    this.client = client
    this.fleet = fleet
    this.realClients = realClients
  }

  get stage(): Stage {
    return this.#stage
  }

  /** Tells the simulated agents what to do and to expect. */
  async enter(change: Partial<Stage>): Promise<void> {
    this.#stage = { ...this.#stage, ...change }
    await this.fleet.command({ kind: 'stage', stage: this.#stage })
  }

  leader(deadline: Deadline): Promise<RealAgent> {
    return deadline.until('a leader', async () => {
      const stats = await Promise.all(this.servers.map((server) => server.stats().catch(() => undefined)))
      return this.servers.find((_, n) => stats[n]?.isLeader) ?? false
    })
  }

  /** Waits until all instances are registered and all views are right. */
  converged(deadline: Deadline): Promise<ShardStatus> {
    return deadline.until('the agents', async () => {
      const status = await this.fleet.status()
      const { unsynced, wrongViews, wrongView = 'none', lastError = 'none' } = status
      if (unsynced + wrongViews === 0) {
        const ofRealClients = this.realClients.wrongViews(this.#stage)
        if (ofRealClients === 0) return status
        throw new Error(`${ofRealClients} views of real client agents are wrong`)
      }
      throw new Error(
        `${unsynced} are not in sync, ${wrongViews} views are wrong (${wrongView}); last error: ${lastError}`,
      )
    })
  }

  /** Waits until each real agent that runs has all members, and counts exactly the vanished ones as failed. */
  async allMembersKnown(deadline: Deadline): Promise<void> {
    const running = [...this.servers, this.client, ...this.realClients.agents].filter(({ isRunning }) => isRunning)
    const alive = running.length + this.workload.agents - (this.#stage.isThirdGone ? this.workload.lostAgents : 0)
    for (const agent of running) {
      await deadline.until(`the members of ${agent.name}`, async () => {
        const { members, failed } = await agent.stats()
        if (members - failed !== alive) throw new Error(`${members - failed} are alive, not ${alive}`)
      })
    }
  }

  async healthy(deadline: Deadline): Promise<void> {
    await deadline.until('three healthy voters', async () => {
      const path = '/v1/operator/autopilot/health'
      return (await this.servers[0]!.api<{ FailureTolerance: number }>('GET', path)).FailureTolerance === 1
    })
  }

  /** Registers or removes the marker instance, as the stage says. */
  async writeMarker(through: RealAgent): Promise<void> {
    const { markerInstance } = this.workload
    if (this.#stage.hasMarker) await registerExternal(through, MARKER_NODE, markerInstance)
    else
      await through.api('PUT', '/v1/catalog/deregister', { Node: MARKER_NODE, ServiceID: instanceId(markerInstance) })
  }

  /** Creates or updates the agents' policy, as the stage says. */
  async writePolicy(through: RealAgent): Promise<void> {
    const path = this.#policyId === '' ? '/v1/acl/policy' : `/v1/acl/policy/${this.#policyId}`
    const policy = { Name: POLICY, Rules: agentRules(this.#stage) }
    this.#policyId = (await through.api<{ ID: string }>('PUT', path, policy)).ID
  }
}

/** Resolves once the servers have the agents' tokens. No agent has joined yet. */
export async function startDatacenter(
  disposables: Disposables,
  options: DatacenterOptions,
  deadline: Deadline,
): Promise<Datacenter> {
  const { product, size, raftMultiplier, shards, isPreloaded = false, realClients = 0, cpuQuota } = options
  const isProconsul = product.name === 'Proconsul'
  const ca = await makeTestCa()
  const gossipKey = randomBytes(32).toString('base64')
  const serverPair = await ca.issue(serverNames())
  const clientPair = await ca.issue({ names: ['client.dc1.consul', 'localhost'], ips: ['127.0.0.1'] })
  const serverPorts = await Promise.all(Array.from({ length: SERVERS }, freePorts))
  const settingsOf = ({ cert, key }: Pair, tokens: object) => {
    const files = writeAll(makeDataFolder(disposables), { ca_file: ca.cert, cert_file: cert, key_file: key })
    const verification = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
    return {
      encrypt: gossipKey,
      tls: { defaults: files, internal_rpc: verification },
      acl: { enabled: true, default_policy: 'deny', tokens },
      performance: { raft_multiplier: raftMultiplier },
      retry_join: serverPorts.map(({ serfLan }) => `127.0.0.1:${serfLan}`),
      retry_interval: '1s',
    }
  }
  const serverSettings = {
    bootstrap_expect: SERVERS,
    autopilot: { min_quorum: SERVERS, server_stabilization_time: '1s' },
    ...(isProconsul && { proconsul: { agentless: { leases: true } } }),
    ...settingsOf(serverPair, { initial_management: MANAGEMENT_TOKEN, agent: MANAGEMENT_TOKEN }),
  }
  const servers = serverPorts.map((ports, n) => {
    const own = { name: `server-${n + 1}`, server: true, ports, settings: serverSettings }
    return new RealAgent(disposables, product, { ...own, hasQuota: cpuQuota !== undefined })
  })
  for (const server of servers) server.start()
  const settings = settingsOf(clientPair, { agent: MANAGEMENT_TOKEN })
  const makeClient = async (name: string, own: object) =>
    new RealAgent(disposables, product, { name, server: false, ports: await freePorts(), settings: own })
  const client = await makeClient('client', settings)
  const shardSettings = {
    size,
    isPreloaded,
    agentKind: options.agentKind ?? (isProconsul ? 'proconsul' : 'consul'),
    hasLeases: isProconsul,
    servers: serverPorts.map(({ server, serfLan }) => ({ rpc: server, gossip: serfLan })),
    gossipPort: (await pickPorts(1))[0]!,
    gossipKey,
    tls: { cert: clientPair.cert, key: clientPair.key },
  }
  const fleet = await Fleet.start(disposables, shardSettings, shards)
  const workload = new Workload(size)
  const crowd = await Promise.all(
    Array.from({ length: realClients }, (_, n) =>
      makeClient(`real-${n + 1}`, {
        ...settings,
        bind_addr: realClientAddress(n),
        // An agent begins with the first server that it hears of.
        retry_join: [settings.retry_join[n % SERVERS]],
      }),
    ),
  )
  const watching = disposables.adopt(new RealClients(crowd, workload), stop)
  const datacenter = new Datacenter(workload, servers, client, fleet, watching)
  await populate(datacenter, deadline)
  if (isPreloaded) await preload(datacenter, deadline)
  return datacenter
}

async function populate(datacenter: Datacenter, deadline: Deadline): Promise<void> {
  const { agents, hiddenInstance } = datacenter.workload
  const leader = await datacenter.leader(deadline)
  await deadline.until("the agents' policy", () => datacenter.writePolicy(leader))
  await registerExternal(leader, HIDDEN_NODE, hiddenInstance)
  await datacenter.writeMarker(leader)
  await inParallel(agents, TOKENS_IN_FLIGHT, (agent) => {
    const NodeIdentities = [{ NodeName: nodeName(agent), Datacenter: 'dc1' }]
    const token = { SecretID: agentToken(agent), NodeIdentities, Policies: [{ Name: POLICY }] }
    return leader.api('PUT', '/v1/acl/token', token)
  })
  await datacenter.healthy(deadline)
}

async function preload(datacenter: Datacenter, deadline: Deadline): Promise<void> {
  const { workload, stage } = datacenter
  const leader = await datacenter.leader(deadline)
  await inParallel(Math.ceil(workload.agents / AGENTS_PER_TRANSACTION), TRANSACTIONS_IN_FLIGHT, (n) => {
    const agents = Array.from({ length: AGENTS_PER_TRANSACTION }, (_, at) => n * AGENTS_PER_TRANSACTION + at)
    const operations = agents.flatMap((agent) =>
      agent < workload.agents ? operationsOf(workload.instancesOn(agent, stage)) : [],
    )
    return deadline.until('a transaction', () => leader.api('PUT', '/v1/txn', operations))
  })
}

/** Writes what the registrations of one agent would. */
function operationsOf(instances: Instance[]): object[] {
  const registrations = instances.map((instance) => registrationOf(instance, false))
  const { ID, Node, Address, TaggedAddresses, NodeMeta: Meta } = registrations[0]!
  const ofInstances = registrations.flatMap(({ Service: service, Check: check }) => {
    const { ID, Service, Tags, Port, Weights } = service!
    const { CheckID, Name, Type, Status, Output, ServiceID } = check!
    return [
      { Service: { Verb: 'set', Node, Service: { ID, Service, Tags, Port, Weights } } },
      { Check: { Verb: 'set', Check: { Node, CheckID, Name, Type, Status, Output, ServiceID } } },
    ]
  })
  return [
    { Node: { Verb: 'set', Node: { ID, Node, Address, Datacenter: 'dc1', TaggedAddresses, Meta } } },
    ...ofInstances,
  ]
}

function registerExternal(through: RealAgent, Node: string, instance: number): Promise<unknown> {
  const Service = { ID: instanceId(instance), Service: SHARED_SERVICE, Port: 80 }
  return through.api('PUT', '/v1/catalog/register', { Node, Address: '127.0.0.1', Service })
}
