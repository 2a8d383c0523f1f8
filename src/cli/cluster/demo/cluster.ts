/**
 * Sets the demo's cluster up as an operator would: `init` on one server, and a token and `join` for every other agent.
 */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Consul } from '../../../api/index.ts'
import { messageOf } from '../../../base/message-of.ts'
import { connect } from '../../../client/index.ts'
import type { DemoNode, Nodes } from './nodes.ts'
import { LOOPBACK } from './ports.ts'
import type { Processes, Started } from './processes.ts'
import { SAMPLE_NAMES, type Sample, serviceDefinitions } from './samples.ts'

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
    const [first, ...others] = nodes.servers
    print(`${first.name}: consul cluster init`)
    await processes.run(['cluster', 'init', ...flagsOf(first)])
    this.startAgent(first)
    const consul = this.connectTo(first)
    const ServiceIdentities = SAMPLE_NAMES.map((ServiceName) => ({ ServiceName }))
    const { SecretID } = await this.#retry(`${first.name} to start`, () =>
      consul.acl.tokens.create({ Description: 'Sample services of the demo', ServiceIdentities }),
    )
    const definitions = serviceDefinitions(samples, SecretID)
    await writeFile(join(nodes.client.configDir, 'services.hcl'), definitions, { mode: 0o600 })
    await Promise.all([...others, nodes.client].map((node) => this.#join(node, consul)))

    print('Waiting for three voters and healthy services')
    const { operator, health } = this.connectTo(nodes.client)
    await this.#retry('three voters', async () => {
      const { FailureTolerance } = await operator.health()
      if (FailureTolerance === 0) throw new Error('the cluster cannot lose a server yet')
    })
    await this.#retry('the sample services', async () => {
      const passing = (await health.state('passing')).value.map(({ ServiceID }) => ServiceID)
      const missing = samples.find(({ id }) => !passing.includes(id))
      if (missing !== undefined) throw new Error(`${missing.id} does not pass its check`)
    })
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
    const { Token } = await this.#retry('a join token', () => enrollment.createToken({ Role, Node: node.name }))
    print(`${node.name}: consul cluster join`)
    const address = `${LOOPBACK}:${nodes.servers[0].ports.server}`
    await processes.run(['cluster', 'join', ...flagsOf(node), address], { CONSUL_JOIN_TOKEN: Token })
    this.startAgent(node)
  }

  /** Repeats a step until it succeeds. It fails early if an agent has exited. */
  async #retry<T>(awaited: string, step: () => Promise<T>): Promise<T> {
    for (const deadline = performance.now() + STEP_MS_MAX; ; ) {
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
