/**
 * Migrates three Consul servers to Proconsul and back while an application reads and writes: by data directory, one at
 * a time and all at once, and by snapshot. No acknowledged write may be lost.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type AgentProcess,
  CONSUL,
  freePorts,
  type Ports,
  realConsul,
  runCommand,
  startAgentProcess,
} from '../../support/process.ts'
import { missingConsul } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

/** A 1.8 server crashes on the mesh records that Proconsul writes; a 1.16 server opens an extra port by default. */
const VERSIONS = {
  '1.8.7': { real: realConsul(), settings: 'connect { enabled = false }' },
  '1.16.4': { real: process.env.REAL_CONSUL_1_16, settings: 'ports { grpc_tls = -1 }' },
}
const WAIT_MS = 90_000
const POLL_MS = 50
const REQUEST_PAUSE_MS = 15
const WRITES_EACH = 30
const LOG_TAIL_CHARS = 6000
/** Takes snapshots during the test, but retains enough log for a server that was down for a few seconds. */
const SETTINGS = 'raft_snapshot_threshold = 50 raft_snapshot_interval = "1s" raft_trailing_logs = 10000'

interface Server {
  name: string
  ports: Ports
  folder: string
  agent: AgentProcess
}

const until = makeUntil(WAIT_MS)

/** Writes and reads on whichever server responds, until stopped. */
function startApplication(servers: readonly Server[]) {
  const acknowledged: string[] = []
  let running = true
  async function write(worker: number): Promise<void> {
    for (let n = 0; running; n++) {
      const key = `app/${worker}-${n}`
      const { agent } = servers[(worker + n) % servers.length]!
      const response = await agent.http('PUT', `/v1/kv/${key}`, key).catch(() => undefined)
      if (response?.body.trim() !== 'true') {
        await sleep(POLL_MS)
        continue
      }
      acknowledged.push(key)
      const read = await agent.http('GET', `/v1/kv/${key}?raw&consistent`).catch(() => undefined)
      if (read?.status === 200) assert.equal(read.body, key)
      // Only consistent reads are checked: default ones can be slightly stale just after a Consul server is elected.
      assert.notEqual(read?.status, 404, `${key} was acknowledged, and is not there`)
      await sleep(REQUEST_PAUSE_MS)
    }
  }
  const work = Promise.all([write(0), write(1)])
  work.catch(() => {})
  return {
    acknowledged,
    /** Stops without waiting for the outcome. */
    end: () => {
      running = false
    },
    async waitForWrites() {
      const before = acknowledged.length
      await until('writes are acknowledged', async () => acknowledged.length >= before + WRITES_EACH)
    },
    async stop() {
      running = false
      await work
    },
  }
}

for (const [version, { real, settings }] of Object.entries(VERSIONS)) {
  const skip = missingConsul(version)
  suite(`migrating Consul ${version} servers`, { skip, timeout: 500_000 }, () => {
    let root = ''
    before(() => {
      root = mkdtempSync(join(tmpdir(), 'proconsul-takeover-'))
    })
    after(() => rmSync(root, { recursive: true, force: true }))
    let servers: Server[] = []
    let clusters = 0
    const applications: ReturnType<typeof startApplication>[] = []
    afterEach(async () => {
      for (const each of applications) each.end()
      await Promise.all(servers.map(({ agent }) => agent.kill()))
      servers = []
    })

    const start = ({ name, ports, folder }: Omit<Server, 'agent'>, command: string, all: readonly Ports[]) =>
      startAgentProcess(
        [
          ...['-server', '-bootstrap-expect=3', '-bind=127.0.0.1', `-node=${name}`, `-data-dir=${folder}`],
          ...all.map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`),
          ...['-retry-interval=1s', `-hcl=${SETTINGS}`, `-hcl=${settings}`],
        ],
        { ports, command, wait: false },
      )

    const settles = makeUntil(WAIT_MS, () =>
      servers.map(({ name, agent }) => `${name}:\n${agent.output().slice(-LOG_TAIL_CHARS)}`).join('\n'),
    )

    async function startCluster(command: string): Promise<void> {
      const kind = `${clusters++}`
      const serverPorts = await Promise.all([freePorts(), freePorts(), freePorts()])
      servers = await Promise.all(
        serverPorts.map(async (ports, n) => {
          const server = { name: `s${n}`, ports, folder: join(root, `${kind}-${n}`) }
          return { ...server, agent: await start(server, command, serverPorts) }
        }),
      )
      await until('the cluster takes writes', async () =>
        (await servers[0]!.agent.http('PUT', '/v1/kv/first', 'x')).body.includes('true'),
      )
    }

    function run() {
      const application = startApplication(servers)
      applications.push(application)
      return application
    }

    const serverPorts = () => servers.map(({ ports }) => ports)

    /** As an operator would: stop the server, move its directory aside, and migrate it. */
    async function migrate(server: Server): Promise<string> {
      await server.agent.kill('SIGTERM')
      renameSync(server.folder, `${server.folder}.before`)
      const { code, stdout, stderr } = await runCommand(['migrate', 'data', `${server.folder}.before`, server.folder])
      assert.equal(code, 0, stderr)
      server.agent = await start(server, CONSUL, serverPorts())
      return stdout
    }

    async function assertHasKeys(keys: readonly string[]): Promise<void> {
      for (const { name, agent } of servers) {
        let missing: string[] = []
        await until(`${name} has all that was acknowledged`, async () => {
          const present = new Set(JSON.parse((await agent.http('GET', '/v1/kv/app/?keys&stale')).body) as string[])
          missing = keys.filter((key) => !present.has(key))
          return missing.length === 0
        }).catch((error: Error) => assert.fail(`${error.message}: ${missing.length} of ${keys.length}, ${missing[0]}`))
      }
    }

    const voters = async ({ agent }: Server) => {
      const { body } = await agent.http('GET', '/v1/operator/raft/configuration')
      return (JSON.parse(body).Servers as { Node: string; Voter: boolean }[])
        .filter(({ Voter }) => Voter)
        .map(({ Node }) => Node)
        .sort()
    }

    test('one at a time by data directory, under load', async () => {
      await startCluster(real!)
      const application = run()
      await application.waitForWrites()
      for (const server of servers) {
        const had = application.acknowledged.length
        const output = await migrate(server)
        const last = Number(/up to index (\d+)/.exec(output)?.[1])
        assert.ok(last > had, `it has ${last} entries, and ${had} writes had been acknowledged`)
        await settles(`${server.name} follows`, async () => {
          const { body } = await server.agent.http('GET', '/v1/agent/self')
          const { applied_index, num_peers } = JSON.parse(body).Stats.raft
          return Number(applied_index) > last && num_peers === '2'
        })
        assert.doesNotMatch(server.agent.output(), /Installed remote snapshot/)
        await application.waitForWrites()
      }
      // A server that was down for long is removed, and becomes a voter again shortly after.
      await settles('all vote', async () => (await voters(servers[0]!)).join() === 's0,s1,s2')

      // Roll one back: it leaves, and Consul joins with an empty directory.
      const server = servers[0]!
      await server.agent.http('PUT', '/v1/agent/leave').catch(() => {})
      await server.agent.exited
      server.folder += '.again'
      server.agent = await start(server, real!, serverPorts())
      await settles('it votes again', async () => (await voters(servers[1]!)).join() === 's0,s1,s2')
      await application.waitForWrites()
      await application.stop()
      await assertHasKeys(application.acknowledged)
    })

    test('all at once by data directory, and back', async () => {
      await startCluster(real!)
      const before = run()
      await before.waitForWrites()
      await Promise.all(servers.map(({ agent }) => agent.kill('SIGTERM')))
      await before.stop()
      await Promise.all(servers.map(migrate))
      const during = run()
      await during.waitForWrites()
      await during.stop()
      await assertHasKeys([...before.acknowledged, ...during.acknowledged])

      await Promise.all(servers.map(({ agent }) => agent.kill('SIGTERM')))
      for (const server of servers) {
        server.folder += '.before'
        server.agent = await start(server, real!, serverPorts())
      }
      await settles('Consul takes writes again', async () =>
        (await servers[0]!.agent.http('PUT', '/v1/kv/last', 'x')).body.includes('true'),
      )
      await assertHasKeys(before.acknowledged)
    })

    test('by a snapshot taken under load, and back', async () => {
      for (const [from, to] of [
        [real!, CONSUL],
        [CONSUL, real!],
      ] as const) {
        await startCluster(from)
        const old = servers
        const application = run()
        await application.waitForWrites()
        const known = [...application.acknowledged]
        const file = join(root, `${clusters}.snap`)
        const snapshot = async (what: string, command: string, { ports }: Server) => {
          const args = ['snapshot', what, `-http-addr=127.0.0.1:${ports.http}`, file]
          const { code, stderr } = await runCommand(args, { command })
          assert.equal(code, 0, stderr)
        }
        await snapshot('save', from, old[0]!)
        await application.stop()
        await Promise.all(old.map(({ agent }) => agent.kill()))
        await startCluster(to)
        await snapshot('restore', to, servers[0]!)
        await assertHasKeys(known)
        await Promise.all(servers.map(({ agent }) => agent.kill()))
      }
    })
  })
}
