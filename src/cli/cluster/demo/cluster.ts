/**
 * Sets the demo's cluster up as an operator would: `init` on one server, and a token and `join` for every other agent.
 */
import { Resolver } from 'node:dns/promises'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Consul } from '../../../api/index.ts'
import { messageOf } from '../../../base/message-of.ts'
import { connect } from '../../../client/index.ts'
import { allNodes, type DemoNode, type Nodes, SECONDARY } from './nodes.ts'
import { LOOPBACK } from './ports.ts'
import type { Processes, Started } from './processes.ts'
import { FAILOVER_SERVICE, REPLICATED_PREFIX, SAMPLE_NAMES, type Sample, serviceDefinitions } from './samples.ts'

/** Far above the usual time, for very busy machines. */
const STEP_MS_MAX = 120_000
const POLL_MS = 200
const REQUEST_MS_MAX = 5000
const LOG_LINES_SHOWN = 10

export interface ClusterDeps {
  nodes: Nodes
  samples: readonly Sample[]
  processes: Processes
  signal: AbortSignal
  /** Reports a step. */
  print(line: string): void
}

export class DemoCluster {
  readonly caFile: string
  readonly tokenFile: string
  readonly #deps: ClusterDeps
  readonly #agents = new Map<DemoNode, Started>()

  constructor(deps: ClusterDeps) {
    this.#deps = deps
    const folder = join(deps.nodes.servers[0].configDir, 'cluster')
    this.caFile = join(folder, 'ca.pem')
    this.tokenFile = join(folder, 'management.token')
  }

  /** Resolves once the cluster has three voters, and all samples pass their checks. */
  async setUp(): Promise<void> {
    const { nodes, samples, processes, print } = this.#deps
    const [first] = nodes.servers
    print(`${first.name}: consul cluster init`)
    await processes.run(['cluster', 'init', ...flagsOf(first)])
    this.startAgent(first)
    const consul = this.connectTo(first)
    const ServiceIdentities = SAMPLE_NAMES.map((ServiceName) => ({ ServiceName }))
    const { SecretID } = await this.#retry(`${first.name} to start`, () =>
      consul.acl.tokens.create({ Description: 'Sample services of the demo', ServiceIdentities }),
    )
    for (const node of nodes.remote ? [nodes.client, nodes.remote] : [nodes.client]) {
      const own = samples.filter(({ isRemote = false }) => isRemote === (node === nodes.remote))
      await writeFile(join(node.configDir, 'services.hcl'), serviceDefinitions(own, SecretID), { mode: 0o600 })
    }
    const others = allNodes(nodes).filter((node) => node !== first)
    await Promise.all(others.map((node) => this.#join(node, consul)))

    print('Waiting for three voters and healthy services')
    const { operator, health } = this.connectTo(nodes.client)
    await this.#retry('three voters', async () => {
      const { FailureTolerance } = await operator.health()
      if (FailureTolerance === 0) throw new Error('the cluster cannot lose a server yet')
    })
    for (const { id, isRemote } of samples) {
      await this.#retry('the sample services', async () => {
        const { value } = await health.state('passing', isRemote ? { datacenter: SECONDARY } : {})
        if (!value.some(({ ServiceID }) => ServiceID === id)) throw new Error(`${id} does not pass its check`)
      })
    }
    if (nodes.remote !== undefined) await this.#setUpSites(consul)
  }

  /** A client of one agent, with the management token. */
  connectTo(node: DemoNode, timeoutMs = REQUEST_MS_MAX): Consul {
    const { caFile, tokenFile } = this
    return connect({ address: urlOf(node), caFile, tokenFile, timeoutMs, keepAlive: true, env: {} })
  }

  /** The latest process of an agent that has been started. */
  agentOf(node: DemoNode): Started {
    return this.#agents.get(node)!
  }

  startAgent(node: DemoNode): Started {
    const args = ['agent', `-config-dir=${node.configDir}`, `-pid-file=${node.pidFile}`]
    const agent = this.#deps.processes.start(args, node.logFile)
    this.#agents.set(node, agent)
    return agent
  }

  async #join(node: DemoNode, { enrollment }: Consul): Promise<void> {
    const { nodes, processes, print } = this.#deps
    const Role = node === nodes.client ? 'client' : 'server'
    const request = { Role, Node: node.name, ...(node === nodes.remote && { Datacenter: SECONDARY }) } as const
    const { Token } = await this.#retry('a join token', () => enrollment.createToken(request))
    print(`${node.name}: consul cluster join`)
    const address = `${LOOPBACK}:${nodes.servers[0].ports.server}`
    await processes.run(['cluster', 'join', ...flagsOf(node), address], { CONSUL_JOIN_TOKEN: Token })
    this.startAgent(node)
  }

  /** Declares the failover and the replicated prefix, and waits until both are in effect. */
  async #setUpSites({ failover, kvReplication }: Consul): Promise<void> {
    const { print } = this.#deps
    print(`consul services failover -to=nearest ${FAILOVER_SERVICE}`)
    await this.#retry('the failover', () => failover.set({ Service: FAILOVER_SERVICE, Nearest: true }))
    print(`consul kv replicate ${REPLICATED_PREFIX}`)
    await this.#retry('the replicated prefix', () => kvReplication.set(REPLICATED_PREFIX))
    await this.#retry(`${SECONDARY} to follow`, async () => {
      const [declared] = (await failover.list()).value
      if (!declared?.Reachable.includes(SECONDARY)) throw new Error(`${SECONDARY} is no target yet`)
      const [copy] = (await kvReplication.list({ datacenter: SECONDARY })).value
      if (copy?.State !== 'current') throw new Error(copy?.Error || 'the prefix is not copied yet')
    })
    const resolver = new Resolver({ timeout: REQUEST_MS_MAX, tries: 1 })
    resolver.setServers([`${LOOPBACK}:${this.#deps.nodes.client.ports.dns}`])
    await this.#retry(`DNS for ${SECONDARY}`, () =>
      resolver.resolve4(`${FAILOVER_SERVICE}.service.${SECONDARY}.consul`),
    )
  }

  /** Repeats a step until it succeeds. It fails early if an agent has exited. */
  async #retry<T>(awaited: string, step: () => Promise<T>): Promise<T> {
    for (const deadline = performance.now() + STEP_MS_MAX; ;) {
      try {
        return await step()
      } catch (error) {
        if (performance.now() > deadline) throw new Error(`timed out waiting for ${awaited}: ${messageOf(error)}`)
      }
      for (const [node, { exit }] of this.#agents) {
        if (exit !== undefined) throw new Error(`${node.name} ${exit.how}. Its log ends with:\n${await logTail(node)}`)
      }
      await delay(POLL_MS, undefined, { signal: this.#deps.signal })
    }
  }
}

const flagsOf = ({ name, configDir, dataDir }: DemoNode) => [
  `-node=${name}`,
  `-config-dir=${configDir}`,
  `-data-dir=${dataDir}`,
]

/** The client agent serves plain HTTP, so that a browser opens the UI without trusting the CA. */
export function urlOf({ ports }: DemoNode): string {
  return 'http' in ports ? `http://${LOOPBACK}:${ports.http}` : `https://${LOOPBACK}:${ports.https}`
}

export async function logTail({ logFile }: DemoNode): Promise<string> {
  const log = await readFile(logFile, 'utf8').catch(messageOf)
  return log.trimEnd().split('\n').slice(-LOG_LINES_SHOWN).join('\n')
}
