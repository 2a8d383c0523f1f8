/** Server processes with a log entry that throws. test/sim/stalls.test.ts has the scenarios with several servers. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { previousReleaseMissing, RELEASE_0_2_0, unpackPreviousRelease } from '../../support/previous-release.ts'
import { type AgentProcessOptions, freePorts, runCommand, startAgentProcess } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const NODE_ID = '11111111-1111-1111-1111-111111111111'

/** Makes recording a change of the key `poison` throw, in the bundle as in the source. */
const BUG = `
const { push } = Array.prototype
Array.prototype.push = function (item) {
  const length = push.apply(this, arguments)
  if (item?.table === 'kvs' && item.key === 'poison') throw new TypeError('injected bug')
  return length
}`

async function server(t: TestContext) {
  const [folder, ports] = [mkdtempSync(join(tmpdir(), 'proconsul-failed-entry-')), await freePorts()]
  const args = [
    '-server',
    '-bootstrap',
    '-node=s1',
    `-node-id=${NODE_ID}`,
    '-bind=127.0.0.1',
    `-data-dir=${folder}/data`,
  ]
  const stops: (() => Promise<unknown>)[] = []
  t.after(async () => {
    for (const stop of stops) await stop()
    rmSync(folder, { recursive: true, force: true })
  })
  async function start(options: AgentProcessOptions = {}) {
    const agent = await startAgentProcess([...args, '-grpc-tls-port=-1'], { ports, ...options })
    stops.push(() => agent.kill('SIGKILL'))
    return agent
  }
  writeFileSync(join(folder, 'bug.cjs'), BUG)
  const node = join(folder, 'node')
  writeFileSync(node, `#!/bin/sh\nexec '${process.execPath}' --require '${folder}/bug.cjs' "$@"\n`, { mode: 0o755 })
  const buggy = { env: { PROCONSUL_NODE: node }, provokes: { exceptions: 'the injected bug' } }
  return { folder, ports, start, buggy }
}

test('the commands of the guide resume a stalled server', async (t) => {
  const { folder, ports, start, buggy } = await server(t)
  const consul = (...args: string[]) => runCommand(args, { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}` } })
  const agent = await start(buggy)
  await agent.http('PUT', '/v1/kv/acknowledged')
  assert.match((await agent.http('PUT', '/v1/kv/poison')).body, /this write has stalled the server/)
  const [, index] = /\+stalled-at-(\d+)/.exec((await consul('members')).stdout)!
  assert.equal((await consul('snapshot', 'save', '-stale', join(folder, 'stalled.snap'))).code, 0)
  const skipped = await consul('operator', 'raft', 'skip-entry', `-index=${index}`)
  assert.deepEqual([skipped.code, skipped.stdout], [0, `Skipped entry ${index} on: s1\n`])
  assert.equal((await agent.http('PUT', '/v1/kv/later')).status, 200)
  await agent.kill('SIGKILL')
  assert.deepEqual(JSON.parse((await (await start()).http('GET', '/v1/kv/?keys')).body), ['acknowledged', 'later'])
})

test('a recovery with peers.json says how to leave the entry out', async (t) => {
  const { folder, ports, start, buggy } = await server(t)
  const agent = await start(buggy)
  for (const key of ['acknowledged', 'poison']) await agent.http('PUT', `/v1/kv/${key}`)
  await agent.kill('SIGKILL')
  writeFileSync(
    `${folder}/data/raft/peers.json`,
    JSON.stringify([{ id: NODE_ID, address: `127.0.0.1:${ports.server}` }]),
  )
  const refusing = await start({ ...buggy, wait: false })
  const advice = () => /add (\{.*\}) to the list in (\S+)/.exec(refusing.output())
  await makeUntil(30_000, refusing.output)('the advice', async () => advice() !== null)
  assert.equal(await refusing.exited, 1)
  writeFileSync(`${folder}/data/${advice()![2]}`, `[${advice()![1]}]`)
  assert.deepEqual(JSON.parse((await (await start(buggy)).http('GET', '/v1/kv/?keys')).body), ['acknowledged'])
})

test('a directory on which 0.2.0 crashes opens', { skip: previousReleaseMissing(RELEASE_0_2_0) }, async (t) => {
  const { folder, start } = await server(t)
  const old = await start({ command: unpackPreviousRelease(join(folder, 'old'), RELEASE_0_2_0) })
  const register = (fields: object) =>
    old.http('PUT', '/v1/catalog/register', JSON.stringify({ Node: 'n', Address: '10.0.0.1', ...fields }))
  const checks = (ServiceID: string) => Array.from({ length: 1000 }, (_, n) => ({ Name: `c${n}`, ServiceID }))
  for (let n = 0; n < 100; n++) await register({ Service: { Service: `s${n}` } })
  await register({ Checks: checks('') })
  await assert.rejects(register({ Checks: checks('s0') }))
  await old.exited
  assert.equal(JSON.parse((await (await start()).http('GET', '/v1/health/checks/s0')).body).length, 1000)
})
