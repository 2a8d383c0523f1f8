/**
 * Migrates a Consul datacenter of three servers and three client agents to Proconsul, one node at a time, while an
 * application writes and discovers services. No acknowledged write may be lost, and no lookup may fail or be empty.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import type { DecodedPacket } from 'dns-packet'
import { queryDns } from '../../support/dns-client.ts'
import {
  type AgentProcess,
  freePorts,
  type HttpResult,
  type Ports,
  realConsul,
  startAgentProcess,
} from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const real = realConsul()
const skip = NO_CONSUL

const WAIT_MS = 60_000
const POLL_MS = 50
const REQUEST_PAUSE_MS = 25
/**
 * A rejoin is announced by gossip, which occasionally misses a node (about one in 300 rejoins in a pool of six, with
 * Consul's settings). That node catches up at a push/pull, every 30 seconds, unless its partner has missed the rejoin
 * too.
 */
const CONVERGE_MS = 120_000
const WRITES_EACH = 25
/** Serf's member status. */
const ALIVE = 1

const SETTINGS = {
  // An election can be slow on a busy machine, so lookups must be held for as long as it may take.
  // Consul's followers do not retry a refused connection, so they must hear of their leader's leave before it exits.
  performance: { leave_drain_time: '1s', rpc_hold_timeout: '30s' },
  autopilot: { server_stabilization_time: '200ms' },
  retry_interval: '500ms',
}

interface Node {
  name: string
  server: boolean
  ports: Ports
  agent: AgentProcess
}

const until = makeUntil(WAIT_MS)

suite('a rolling migration of a Consul datacenter', { skip, timeout: 580_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-rolling-'))
  const settings = join(folder, 'settings.json')
  writeFileSync(settings, JSON.stringify(SETTINGS))
  const nodes: Node[] = []
  after(async () => {
    await Promise.all(nodes.map(({ agent }) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  function start(name: string, server: boolean, ports: Ports, kind: 'ours' | 'theirs', lan: number[]) {
    return startAgentProcess(
      [
        `-node=${name}`,
        '-bind=127.0.0.1',
        '-log-level=warn',
        `-data-dir=${join(folder, `${kind}-${name}`)}`,
        `-config-file=${settings}`,
        ...(server ? ['-server'] : []),
        ...(server && kind === 'theirs' ? ['-bootstrap-expect=3'] : []),
        ...lan.map((port) => `-retry-join=127.0.0.1:${port}`),
      ],
      { ports, wait: false, ...(kind === 'theirs' && { command: real! }) },
    )
  }

  const clients = () => nodes.filter(({ server }) => !server)

  /** Nodes that are leaving or not back yet; their errors are ignored. */
  const away = new Set<Node>()

  /** Sends a request to an available client agent, and retries on the next if that one leaves meanwhile. */
  async function onClient<T>(offset: number, run: (agent: AgentProcess) => Promise<T>, good: (response: T) => boolean) {
    for (let tries = 0; ; tries++) {
      const available = clients().filter((each) => !away.has(each))
      const node = available[(offset + tries) % available.length]!
      const { agent } = node
      const response = await run(agent).catch((error: Error) => error)
      const stayed = !away.has(node) && node.agent === agent
      if (!(response instanceof Error) && (stayed || good(response))) return response
      if (stayed) throw response
    }
  }

  async function register({ name, agent }: Node): Promise<void> {
    await until(`${name} takes a service`, async () => {
      const body = JSON.stringify({ Name: 'web', ID: `web-${name}`, Port: 80 })
      return (await agent.http('PUT', '/v1/agent/service/register', body)).status === 200
    })
    await until(`the service of ${name} is in the catalog`, async () =>
      (await agent.http('GET', '/v1/health/service/web?passing')).body.includes(`web-${name}`),
    )
  }

  const acknowledged: string[] = []
  const failed: string[] = []
  let running = true

  async function write(worker: number): Promise<void> {
    for (let n = 0; running; n++) {
      const key = `rolling/${worker}-${n}`
      const good = ({ status, body }: HttpResult) => status === 200 && body.trim() === 'true'
      const response = await onClient(worker + n, (agent) => agent.http('PUT', `/v1/kv/${key}`, key), good)
      if (good(response)) acknowledged.push(key)
      await sleep(REQUEST_PAUSE_MS)
    }
  }

  async function discover(worker: number): Promise<void> {
    const found = ({ status, body }: HttpResult) => status === 200 && body.includes('web-')
    const resolved = ({ answers }: DecodedPacket) => answers !== undefined && answers.length > 0
    for (let n = 0; running; n++) {
      const health = await onClient(worker + n, (agent) => agent.http('GET', '/v1/health/service/web?passing'), found)
      if (!found(health)) failed.push(`health: ${health.status} ${health.body}`)
      const dns = await onClient(worker + n, (agent) => queryDns(agent.ports.dns, 'web.service.consul'), resolved)
      if (!resolved(dns)) failed.push(`dns: ${JSON.stringify(dns)}`)
      await sleep(REQUEST_PAUSE_MS)
    }
  }

  /** Waits until the application has made progress with the current nodes. */
  async function waitForWrites(): Promise<void> {
    const before = acknowledged.length
    await until('writes are acknowledged', async () => acknowledged.length >= before + WRITES_EACH)
  }

  /**
   * @returns a function that waits until the node is fully back; another node may be replaced meanwhile, since this one
   *   is up
   */
  async function replace(node: Node): Promise<() => Promise<void>> {
    const others = nodes.filter((each) => each !== node)
    away.add(node)
    await node.agent.http('PUT', '/v1/agent/leave').catch(() => {})
    await node.agent.exited
    const lan = others.filter(({ server }) => server).map(({ ports }) => ports.serfLan)
    node.agent = await start(node.name, node.server, node.ports, 'ours', lan)
    if (!node.server) return () => register(node).then(() => void away.delete(node))
    return () =>
      until(`${node.name} is a voter again`, async () => {
        const { body } = await others[0]!.agent.http('GET', '/v1/operator/raft/configuration')
        const { Servers } = JSON.parse(body) as { Servers: { Node: string; Voter: boolean; Leader: boolean }[] }
        const voters = Servers.filter(({ Voter }) => Voter)
        return (
          voters.length === 3 && voters.some(({ Node }) => Node === node.name) && Servers.some(({ Leader }) => Leader)
        )
      })
  }

  /** Waits until every node sees all nodes as alive. Otherwise rejects with each node's member list. */
  async function allKnown(names: readonly string[]): Promise<void> {
    const end = Date.now() + CONVERGE_MS
    const wanted = [...names].sort().join(' ')
    for (;;) {
      const views = await Promise.all(
        nodes.map(async ({ name, agent }) => {
          const response = await agent.http('GET', '/v1/agent/members').catch((error: Error) => error)
          if (response instanceof Error || response.status !== 200) return { name, alive: '', text: inspect(response) }
          const members = JSON.parse(response.body) as { Name: string; Status: number }[]
          const alive = members.filter(({ Status }) => Status === ALIVE).map(({ Name }) => Name)
          const text = members
            .map(({ Name, Status }) => `${Name} ${Status}`)
            .sort()
            .join(', ')
          return { name, alive: alive.sort().join(' '), text }
        }),
      )
      if (views.every(({ alive }) => alive === wanted)) return
      if (Date.now() > end) {
        assert.fail(`not all are known as alive (1):\n${views.map(({ name, text }) => `${name}: ${text}`).join('\n')}`)
      }
      await sleep(POLL_MS)
    }
  }

  test('no write is lost and no lookup fails', async () => {
    const names = ['s0', 's1', 's2', 'c0', 'c1', 'c2']
    // The WAN is not needed here, and without it Consul servers leave in half the time.
    const ports = await Promise.all(names.map(async () => ({ ...(await freePorts()), serfWan: -1 })))
    const lan = ports.slice(0, 3).map(({ serfLan }) => serfLan)
    await Promise.all(
      names.map(async (name, at) => {
        const server = name.startsWith('s')
        const agent = await start(name, server, ports[at]!, 'theirs', lan)
        nodes[at] = { name, server, ports: ports[at]!, agent }
      }),
    )
    await until('a leader', async () => (await nodes[3]!.agent.http('PUT', '/v1/kv/first', 'x')).status === 200)
    for (const client of clients()) await register(client)

    const work = Promise.all([write(0), write(1), discover(0), discover(1)])
    // Avoids an unhandled rejection if something else fails first.
    work.catch(() => {})
    for (const at of [0, 1, 2]) {
      const again = await replace(nodes[at]!)
      await (await replace(nodes[at + 3]!))()
      await again()
      await waitForWrites()
    }
    running = false
    await work

    assert.deepEqual(failed, [])
    for (const { agent } of nodes) {
      await until('every node has all acknowledged writes', async () => {
        const keys = new Set(JSON.parse((await agent.http('GET', '/v1/kv/rolling/?keys')).body) as string[])
        return acknowledged.every((key) => keys.has(key))
      })
    }
    await allKnown(names)
  })
})
