/** Three server processes that discover each other through gossip: bootstrap, leader failure and graceful leave. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, type Ports, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 60_000

suite('servers with bootstrap-expect', { timeout: 400_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-servers-'))
  let ports: Ports[] = []
  let agents: AgentProcess[] = []

  const start = (n: number) =>
    startAgentProcess(
      [
        '-server',
        '-bootstrap-expect=3',
        '-bind=127.0.0.1',
        `-node=s${n}`,
        `-data-dir=${join(folder, String(n))}`,
        `-config-file=${join(folder, 'settings.json')}`,
        ...ports.filter((_, other) => other !== n).map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`),
        '-retry-interval=1s',
      ],
      { ports: ports[n]!, wait: false },
    )

  const until = makeUntil(WAIT_MS, () => agents.map((a) => a.output()).join('\n'))
  const put = async (at: AgentProcess, key: string) =>
    (await at.http('PUT', `/v1/kv/${key}`, key)).body.trim() === 'true'
  const peers = async (at: AgentProcess) => JSON.parse((await at.http('GET', '/v1/status/peers')).body) as string[]
  /** Returns the leader's index, once the first server knows it. */
  async function leader(): Promise<number> {
    let found = -1
    await until('a leader', async () => {
      const address = JSON.parse((await agents[0]!.http('GET', '/v1/status/leader')).body) as string
      found = ports.findIndex(({ server }) => address === `127.0.0.1:${server}`)
      return found >= 0
    })
    return found
  }

  async function restart(n: number, key: string): Promise<void> {
    const agent = await start(n)
    agents[n] = agent
    await until('it has caught up by itself', async () => {
      return (await agent.http('GET', `/v1/kv/${key}?raw&stale`)).body === key
    })
  }

  before(async () => {
    writeFileSync(
      join(folder, 'settings.json'),
      JSON.stringify({
        performance: { rpc_hold_timeout: '100ms' },
        // A server that restarts slowly must still be a voter when the next one is killed.
        autopilot: { cleanup_dead_servers: false },
      }),
    )
    ports = await Promise.all([freePorts(), freePorts(), freePorts()])
    agents = await Promise.all([0, 1, 2].map(start))
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  test('bootstrap once all three have joined', async () => {
    for (const [n, agent] of agents.entries()) {
      await until('it takes writes', () => put(agent, `from/${n}`))
      await until('it has three peers', async () => (await peers(agent)).length === 3)
    }
    for (const agent of agents) {
      await until('it has all writes', async () => {
        const { body } = await agent.http('GET', '/v1/kv/from/?keys')
        return JSON.parse(body).join() === 'from/0,from/1,from/2'
      })
    }
  })

  test('survive a killed leader, which then rejoins', async () => {
    const lost = await leader()
    const [one, other] = agents.filter((_, n) => n !== lost)
    await agents[lost]!.kill('SIGKILL')
    await until('another leads and takes writes', () => put(one!, 'after'))
    await until(
      'the other server has the write',
      async () => (await other!.http('GET', '/v1/kv/after?raw')).body === 'after',
    )
    await restart(lost, 'after')
  })

  test('sync changes made without a leader as soon as one is elected', async () => {
    const lost = await leader()
    const stay = agents.filter((_, n) => n !== lost)
    const statuses = async () => {
      const { body } = await stay[0]!.http('GET', '/v1/health/state/any?stale')
      const checks = JSON.parse(body) as { CheckID: string; Status: string }[]
      return checks.filter(({ CheckID }) => CheckID === 'ttl').map(({ Status }) => Status)
    }
    const check = JSON.stringify({ ID: 'ttl', Name: 'ttl', TTL: '10m', Status: 'passing' })
    for (const agent of stay) await agent.http('PUT', '/v1/agent/check/register', check)
    await until('both are known', async () => (await statuses()).join() === 'passing,passing')
    await agents[lost]!.kill('SIGKILL')
    await Promise.all(stay.map((agent) => agent.http('PUT', '/v1/agent/check/fail/ttl')))
    for (const agent of stay)
      await until('the sync has failed', async () => /Syncing check failed/.test(agent.output()))
    await until('another leads', () => put(stay[0]!, 'led'))
    const began = Date.now()
    await until('both are critical', async () => (await statuses()).join() === 'critical,critical')
    assert.ok(Date.now() - began < 10_000, 'synced before the retry interval')
    await restart(lost, 'led')
  })

  test('remove a server that leaves, and keep accepting writes', async () => {
    const leading = await leader()
    const leaving = agents.findIndex((_, n) => n !== leading)
    const [one, other] = agents.filter((_, n) => n !== leaving)
    // The agent may close the connection before it responds.
    await agents[leaving]!.http('PUT', '/v1/agent/leave').catch(() => {})
    assert.equal(await agents[leaving]!.exited, 0)
    for (const stays of [one!, other!]) {
      await until('it is removed from the peers', async () => {
        const left = await peers(stays)
        return !left.includes(`127.0.0.1:${ports[leaving]!.server}`)
      })
      await until('it still accepts writes', () => put(stays, 'still'))
    }
  })

  test('name the server that they promote when it returns', async () => {
    const returning = agents.findIndex(({ child }) => child.exitCode !== null)
    await restart(returning, 'still')
    const promotion = () => agents.flatMap((agent) => agent.output().match(/promoting server to voter.*/g) ?? [])
    await until('it is promoted', async () => promotion().some((line) => line.includes(`:${ports[returning]!.server}`)))
    for (const line of promotion()) assert.match(line, / server=s\d /)
  })
})
