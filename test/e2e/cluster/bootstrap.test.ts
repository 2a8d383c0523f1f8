/** Three servers as processes that find one another by gossip: they begin together, outlive a kill, and let one go. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, type Ports, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 60_000

suite('servers that find one another', { timeout: 400_000 }, () => {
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
  /** Which one leads, once the first has heard of it. */
  async function leader(): Promise<number> {
    let found = -1
    await until('a leader', async () => {
      const address = JSON.parse((await agents[0]!.http('GET', '/v1/status/leader')).body) as string
      found = ports.findIndex(({ server }) => address === `127.0.0.1:${server}`)
      return found >= 0
    })
    return found
  }

  async function takeBack(n: number, key: string): Promise<void> {
    const agent = await start(n)
    agents[n] = agent
    await until('it has caught up by itself', async () => {
      return (await agent.http('GET', `/v1/kv/${key}?raw&stale`)).body === key
    })
  }

  before(async () => {
    writeFileSync(
      join(folder, 'settings.json'),
      JSON.stringify({ performance: { raft_multiplier: 2, rpc_hold_timeout: '100ms' } }),
    )
    ports = await Promise.all([freePorts(), freePorts(), freePorts()])
    agents = await Promise.all([0, 1, 2].map(start))
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  test('begin together, once all three are there', async () => {
    for (const [n, agent] of agents.entries()) {
      await until('it takes writes', () => put(agent, `from/${n}`))
      await until('it knows of three', async () => (await peers(agent)).length === 3)
    }
    for (const agent of agents) {
      await until('it has what all were given', async () => {
        const { body } = await agent.http('GET', '/v1/kv/from/?keys')
        return JSON.parse(body).join() === 'from/0,from/1,from/2'
      })
    }
  })

  test('go on when the leader is killed, and take it back', async () => {
    const lost = await leader()
    const [one, other] = agents.filter((_, n) => n !== lost)
    await agents[lost]!.kill('SIGKILL')
    await until('another leads and takes writes', () => put(one!, 'after'))
    await until('the other tells of it', async () => (await other!.http('GET', '/v1/kv/after?raw')).body === 'after')
    await takeBack(lost, 'after')
  })

  test('say what changed while nobody led as soon as somebody does, whoever it is', async () => {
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
    for (const agent of stay) await agent.http('PUT', '/v1/agent/check/fail/ttl')
    for (const agent of stay) await until('nobody heard', async () => /Syncing check failed/.test(agent.output()))
    await until('another leads', () => put(stay[0]!, 'led'))
    const began = Date.now()
    await until('both are right', async () => (await statuses()).join() === 'critical,critical')
    assert.ok(Date.now() - began < 10_000, 'sooner than a failed call is tried again')
    await takeBack(lost, 'led')
  })

  test('let one go that leaves, and count on the others', async () => {
    const leading = await leader()
    const leaving = agents.findIndex((_, n) => n !== leading)
    const [one, other] = agents.filter((_, n) => n !== leaving)
    // Whether it still answers when all is done depends on who closes first.
    await agents[leaving]!.http('PUT', '/v1/agent/leave').catch(() => {})
    assert.equal(await agents[leaving]!.exited, 0)
    for (const stays of [one!, other!]) {
      await until('it is no longer one of them', async () => {
        const left = await peers(stays)
        return !left.includes(`127.0.0.1:${ports[leaving]!.server}`)
      })
      await until('it takes writes still', () => put(stays, 'still'))
    }
  })
})
