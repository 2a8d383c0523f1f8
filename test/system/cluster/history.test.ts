/** The history and its notifications with real processes, files and a receiver. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { connect, type HistoryEvent, type HistoryPage } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { startAgentProcess } from '../../support/process.ts'
import { startQuorum } from '../../support/quorum.ts'

async function startReceiver(t: TestContext) {
  const state = { status: 200, hangs: false, takesSamples: false, requests: 0, events: [] as HistoryEvent[] }
  const server = createServer(async (request, response) => {
    const { Events, Test } = JSON.parse(await text(request))
    if (Test && state.takesSamples) return void response.end()
    state.requests += 1
    if (!state.hangs) {
      if (state.status === 200) state.events.push(...Events)
      response.writeHead(state.status).end(`Cannot POST ${request.url}`)
    }
    server.emit('posted')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const until = async (holds: () => boolean) => {
    while (!holds()) await once(server, 'posted')
  }
  const has = (name: string) => state.events.some(({ ServiceName }) => ServiceName === name)
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hook/T0PSECRET`
  return { state, until, has, url }
}

const registration = (Service: string) => ({ Node: 'x', Address: '10.0.0.1', Service: { Service } })

test('no event is lost when the leader is killed during a delivery', { timeout: 200_000 }, async (t) => {
  const { state, until, has, url } = await startReceiver(t)
  const serverConfig = `proconsul { notify "ops" { url = "${url}", stable_for = "0s" } }`
  const quorum = await startQuorum(['ours', 'ours', 'ours'], { serverConfig })
  t.after(() => quorum.stop())
  const first = await quorum.leader()
  const register = (name: string) => first.ask('PUT', '/v1/catalog/register', JSON.stringify(registration(name)))
  await register('before')
  await until(() => has('before'))
  state.hangs = true
  const { requests } = state
  const names = Array.from({ length: 50 }, (_, n) => `during-${n}`)
  for (const name of names) assert.equal((await register(name)).status, 200)
  await until(() => state.requests > requests)
  await first.kill()
  state.hangs = false
  const second = await quorum.leader()
  await until(
    () => names.every(has) && state.events.some(({ Type, Node }) => Type === 'leader' && Node === second.name),
  )
  const page: HistoryPage = JSON.parse((await second.ask('GET', '/v1/history?service=during-7')).body)
  assert.deepEqual(page.Events, [state.events.find(({ ServiceName }) => ServiceName === 'during-7')])
})

test('commands, reloads, a restore and encryption on one server', { timeout: 200_000 }, async (t) => {
  const { state, until, has, url } = await startReceiver(t)
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-history-'))
  const [config, key, snapshot, data] = ['a.hcl', 'key', 'a.snap', 'data'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
    string,
  ]
  writeFileSync(key, randomBytes(32).toString('base64'), { mode: 0o600 })
  const configure = (notify: string, rest = '') =>
    writeFileSync(config, `${rest}\nproconsul {\nencryption { key_file = ${JSON.stringify(key)} }\n${notify}\n}`)
  configure('', 'service { name = "configured" }')
  const args = ['-server', '-bootstrap', '-node=s', `-data-dir=${data}`, `-config-file=${config}`]
  let agent = await startAgentProcess(args)
  t.after(() => agent.kill().then(() => rmSync(folder, { recursive: true })))
  const { ports } = agent
  const consul = connect({ address: `http://127.0.0.1:${ports.http}` })
  async function cli(line: string): Promise<string> {
    const { code, out, err } = await run(line.split(' '), { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}` } })
    return `${code} ${out}${err}`
  }
  async function recorded(service: string, count: number): Promise<void> {
    for (let reply = await consul.history.list({ service }); reply.value.Events.length < count;)
      reply = await consul.history.list({ service, index: reply.meta.index })
  }

  await recorded('configured', 1)
  await consul.catalog.register(registration('old\x1b[2J'))
  await consul.catalog.deregister({ Node: 'x' })
  assert.match(
    await cli('history -node=x -limit=2'),
    /^0 \S+Z +old\\u001b\[2J on x +deregistered +requested from 127\.0\.0\.1\n.* node x .*\nThese are the latest 2/,
  )
  assert.match(await cli('history -since=yesterday'), /^1 .*an age such as 12h/)
  assert.match(await cli('notify test ops'), /^1 .*no destination named "ops"/)

  configure(`notify "ops" { url = "${url}", stable_for = "0s" }`)
  await cli('reload')
  await cli(`snapshot save ${snapshot}`)
  await recorded('configured', 2)
  assert.match(await cli('history -service=configured -since=7d'), /removed from the agent's configuration\n$/)
  await consul.catalog.register(registration('new'))
  await until(() => has('new'))
  assert.ok(!has('old\x1b[2J'), 'a new destination gets no old events')
  assert.match(await cli('notify test ops'), /^0 .*accepted/)

  state.events.length = 0
  assert.match(await cli(`snapshot restore ${snapshot}`), /^0 /)
  await until(() => state.events.some(({ Type }) => Type === 'gap'))
  assert.ok(!has('new'), "the snapshot's cursor is not used")

  state.status = 500
  const { requests } = state
  await consul.catalog.register(registration('undelivered'))
  await until(() => state.requests > requests + 1)
  const shown = [await cli('doctor'), await cli('notify list'), await cli('notify test ops'), agent.output()]
  for (const output of shown) assert.match(output, /responded with status 500/)
  assert.doesNotMatch(shown.join() + JSON.stringify(await consul.agent.self()), /T0PSECRET/)
  state.takesSamples = true
  assert.match(await cli('notify test ops'), /^0 .*accepted.*\nIts notifications have been failing since .*status 500/)

  const before = await cli('history -node=x')
  assert.match(before, /gap +events since \S+ are missing; this server loaded a snapshot/)
  await agent.kill('SIGTERM')
  const files = readdirSync(join(data, 'history')).map((name) => readFileSync(join(data, 'history', name), 'latin1'))
  assert.ok(
    files.length > 0 && files.every((content) => content.startsWith('PCSEALED') && !content.includes('undelivered')),
  )
  state.status = 200
  agent = await startAgentProcess(args, { ports })
  assert.equal(await cli('history -node=x'), before)
  await until(() => has('undelivered'))
  configure('')
  await cli('reload')
  assert.match(await cli('notify list'), /has no destinations/)

  await consul.catalog.register({ ...registration('checked'), Check: { Name: 'alive', ServiceID: 'checked' } })
  await consul.catalog.deregister({ Node: 'x', CheckID: 'alive' })
  await consul.catalog.deregister({ Node: 'x', ServiceID: 'checked' })
  assert.match(await cli('history -service=checked'), /check removed {2}\S.*\n.*deregistered {3}requested/)
})
