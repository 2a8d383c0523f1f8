/**
 * In-process clusters for the tests of peering's set-up: durable, with mutual TLS and default deny. Further servers
 * join as non-voters, so that a stall of the shared event loop cannot cause an election.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Consul, connect } from '../../../src/api/index.ts'
import type { Agent } from '../../../src/index.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { type CheckedAgentOptions, startAgent } from '../../support/checked-agent.ts'
import { freePorts, type Ports } from '../../support/process.ts'
import { MANAGEMENT, PATIENT_GOSSIP } from '../../support/secured.ts'
import { makeUntil } from '../../support/until.ts'

export const until = makeUntil(60_000)

export interface Node {
  agent: Agent
  ports: Ports
  /** Has the management token. */
  consul: Consul
  /** Each log record as JSON, from the level debug on. */
  log: string[]
}

export interface Cluster {
  leader: Node
  /** @param server false for a client agent */
  add(server: boolean): Promise<Node>
}

export function clusters() {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-peering-'))
  const agents: Agent[] = []

  /** @param options apply to all its agents */
  async function start(datacenter: string, options: CheckedAgentOptions & { dns?: boolean } = {}): Promise<Cluster> {
    const ca = await makeTestCa(datacenter)
    const { cert, key } = await ca.issue(serverNames(datacenter))
    const files = writeAll(join(folder, datacenter), { ca: ca.cert, cert, key })
    const defaults = { ca_file: files.ca, cert_file: files.cert, key_file: files.key }
    let count = 0

    async function add(server: boolean, first?: Node): Promise<Node> {
      const ports = await freePorts()
      const node_name = `${datacenter}-${++count}`
      const log: string[] = []
      const config = {
        ...PATIENT_GOSSIP,
        datacenter,
        node_name,
        server,
        data_dir: join(folder, node_name),
        log_level: 'debug',
        bind_addr: '127.0.0.1',
        bootstrap: first === undefined,
        retry_join: first === undefined ? [] : [`127.0.0.1:${first.ports.serfLan}`],
        ports: {
          http: ports.http,
          dns: options.dns ? ports.dns : -1,
          server: ports.server,
          serf_lan: ports.serfLan,
          serf_wan: -1,
          grpc_tls: server ? ports.grpcTls : -1,
        },
        performance: { rpc_hold_timeout: '30s' },
        autopilot: { server_stabilization_time: '1h' },
        acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT } },
        tls: {
          defaults: { ...defaults, verify_incoming: true, verify_outgoing: true },
          internal_rpc: { verify_server_hostname: true },
        },
        ...options.config,
      }
      const agent = await startAgent({ ...options, config, log: (record) => log.push(JSON.stringify(record)) })
      agents.push(agent)
      const consul = connect({ address: agent.http, token: MANAGEMENT })
      await until(`${node_name} is registered`, async () => (await consul.catalog.node(node_name)).value !== null)
      if (server)
        await until(`${node_name} has the CA`, async () => Boolean(await consul.connect.roots({ stale: true })))
      return { agent, ports, consul, log }
    }

    const leader = await add(true)
    return { leader, add: (server) => add(server, leader) }
  }

  return {
    start,
    async stop() {
      await Promise.all(agents.map((agent) => agent.stop()))
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
