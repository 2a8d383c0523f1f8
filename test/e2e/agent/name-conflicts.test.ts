/** A client agent whose name the cluster knows at another address. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, type AgentProcessOptions, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(60_000)

suite('a client agent', { timeout: 180_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-names-'))
  const agents: AgentProcess[] = []
  let server: AgentProcess

  async function start(directory: string, args: string[], options?: AgentProcessOptions): Promise<AgentProcess> {
    agents.push(await startAgentProcess([`-data-dir=${join(folder, directory)}`, '-bind=127.0.0.1', ...args], options))
    return agents.at(-1)!
  }
  const startClient = (directory: string, args: string[], options?: AgentProcessOptions) =>
    start(directory, [`-retry-join=127.0.0.1:${server.ports.serfLan}`, ...args], options)
  const read = async (path: string) => JSON.parse((await server.http('GET', path)).body)

  before(async () => {
    server = await start('server', ['-node=server', '-server', '-bootstrap'])
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill('SIGKILL')))
    rmSync(folder, { recursive: true, force: true })
  })

  test('that is a clone of a running one exits, and leaves its services alone', async () => {
    const identity = ['-node=twin', '-node-id=11111111-2222-4333-8444-555555555555']
    const first = await startClient('first', identity)
    await first.http('PUT', '/v1/agent/service/register', '{"Name":"web"}')
    const instances = () => read('/v1/health/service/web?passing')
    await until('the instance', async () => (await instances()).length === 1)
    const [{ Service }] = await instances()
    const clone = await startClient('clone', identity, { wait: false })
    await clone.printed(/belongs to the running agent at 127\.0\.0\.1/)
    assert.equal(await clone.exited, 1)
    assert.equal((await instances())[0].Service.CreateIndex, Service.CreateIndex)
    assert.equal((await first.http('GET', '/v1/agent/self')).status, 200)
  })
})
