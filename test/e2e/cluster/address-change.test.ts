/** Servers that restart with their data at new addresses, as containers do, remain one cluster. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, type Ports, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 60_000

suite('servers whose addresses change', { timeout: 400_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-moved-'))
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
        ...ports.map(({ serfLan }) => `-retry-join=127.0.0.1:${serfLan}`),
        '-retry-interval=1s',
      ],
      { ports: ports[n]!, wait: false },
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
  /** Waits until all are voters at their current addresses. */
  const settled = () =>
    until('all vote, at their new addresses', async () => {
      const expected = ports.map(({ server }, n) => `s${n} 127.0.0.1:${server} true`).sort()
      return (await servers(agents[0]!)).join() === expected.join()
    })

  before(async () => {
    ports = await Promise.all([freePorts(), freePorts(), freePorts()])
    agents = await Promise.all([0, 1, 2].map(start))
    await until('the cluster takes writes', () => put(agents[0]!, 'first'))
    for (const agent of agents) await until('the write is replicated', () => has(agent, 'first'))
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  async function moveAll(to: Ports[]): Promise<void> {
    await Promise.all(agents.map((agent) => agent.kill('SIGKILL')))
    ports = to
    agents = await Promise.all([0, 1, 2].map(start))
  }

  test('all at once, to new addresses', async () => {
    await moveAll(await Promise.all([freePorts(), freePorts(), freePorts()]))
    await until('they elect a leader that takes writes', () => put(agents[0]!, 'second'))
    for (const agent of agents) await until('nothing is lost', () => has(agent, 'first'))
    await settled()
  })

  test('all at once, swapping addresses', async () => {
    const [a, b, c] = ports
    await moveAll([b!, c!, a!])
    await until('they elect a leader that takes writes', () => put(agents[0]!, 'third'))
    for (const agent of agents) await until('nothing is lost', () => has(agent, 'second'))
    await settled()
  })
})
