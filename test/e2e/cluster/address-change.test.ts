/** Servers that come back with their data at other addresses, as containers do, and go on as one cluster. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, type Ports, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 60_000

suite('servers that have moved', { timeout: 400_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-moved-'))
  let places: Ports[] = []
  let agents: AgentProcess[] = []

  const start = (n: number) =>
    startAgentProcess(
      [
        '-server',
        '-bootstrap-expect=3',
        '-bind=127.0.0.1',
        `-node=s${n}`,
        `-data-dir=${join(folder, String(n))}`,
        ...places.map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`),
        '-retry-interval=1s',
      ],
      { ports: places[n]!, wait: false },
    )

  const until = makeUntil(WAIT_MS, () => agents.map((a) => a.output()).join('\n'))
  const put = async (at: AgentProcess, key: string) =>
    (await at.http('PUT', `/v1/kv/${key}`, key)).body.trim() === 'true'
  const has = async (at: AgentProcess, key: string) => (await at.http('GET', `/v1/kv/${key}?raw&stale`)).body === key
  const servers = async (at: AgentProcess) => {
    const { Servers } = JSON.parse((await at.http('GET', '/v1/operator/raft/configuration')).body)
    return (Servers as { Node: string; Address: string; Voter: boolean }[])
      .map(({ Node, Address, Voter }) => `${Node} ${Address} ${Voter}`)
      .sort()
  }
  /** That all vote, and are listed where they are now. */
  const settled = () =>
    until('all vote, at their new addresses', async () => {
      const wanted = places.map(({ server }, n) => `s${n} 127.0.0.1:${server} true`).sort()
      return (await servers(agents[0]!)).join() === wanted.join()
    })

  before(async () => {
    places = await Promise.all([freePorts(), freePorts(), freePorts()])
    agents = await Promise.all([0, 1, 2].map(start))
    await until('the cluster takes writes', () => put(agents[0]!, 'first'))
    for (const agent of agents) await until('each has it', () => has(agent, 'first'))
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  async function moveAll(to: Ports[]): Promise<void> {
    await Promise.all(agents.map((agent) => agent.kill('SIGKILL')))
    places = to
    agents = await Promise.all([0, 1, 2].map(start))
  }

  test('all at once, to new addresses', async () => {
    await moveAll(await Promise.all([freePorts(), freePorts(), freePorts()]))
    await until('they elect a leader that takes writes', () => put(agents[0]!, 'second'))
    for (const agent of agents) await until('nothing is lost', () => has(agent, 'first'))
    await settled()
  })

  test('all at once, to the addresses of one another', async () => {
    const [a, b, c] = places
    await moveAll([b!, c!, a!])
    await until('they elect a leader that takes writes', () => put(agents[0]!, 'third'))
    for (const agent of agents) await until('nothing is lost', () => has(agent, 'second'))
    await settled()
  })

  test('one, while the others go on', async () => {
    await agents[2]!.kill('SIGKILL')
    places = [places[0]!, places[1]!, await freePorts()]
    agents[2] = await start(2)
    await until(
      'it has what is written now',
      async () => (await put(agents[0]!, 'fourth')) && has(agents[2]!, 'fourth'),
    )
    await settled()
    assert.equal(agents.length, 3)
  })
})
