/** Requests leave little memory behind, however long their names, parameters and headers are, or small their chunks. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type Agent, startTestAgent } from '../../../src/testing.ts'

const MB = 1 << 20
const REQUESTS = 40
const LONG = 'x'.repeat(MB / 2)

let agent: Agent
before(async () => {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: 'root' } }
  agent = await startTestAgent({ config: { acl, proconsul: { memory_limit_mb: 256 } } })
})
after(() => agent.stop())

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

async function liveBytes(): Promise<number> {
  collect()
  await tick()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

function open() {
  const { hostname, port } = new URL(agent.http)
  return connect(Number(port), hostname)
}

/** A request that is refused early retains nothing, so the status must show that it reached its handler. */
async function get(target: string, header = '', status = 200): Promise<void> {
  const socket = open()
  socket.write(`GET ${target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n${header}\r\n`)
  assert.match((await text(socket)).slice(0, 500), new RegExp(`^HTTP/1.1 ${status} `))
}

const name = (n: number) => `a-service-with-the-number-${n}`

/** Each would retain at least 20 MB if it kept its request. */
const CASES: Record<string, (n: number) => Promise<void>> = {
  'long service names': (n) => get(`/v1/health/service/${n}${LONG}`),
  'long tags': (n) => get(`/v1/catalog/service/web?tag=${n}${LONG}`),
  'cached reads with long names': (n) => get(`/v1/catalog/service/${n}${LONG}?cached`),
  'short names before long parameters': (n) => get(`/v1/catalog/service/${name(n)}?cached&ignored=${LONG}`),
  'short tags beside long parameters': (n) => get(`/v1/catalog/service/db?cached&tag=${name(n)}&ignored=${LONG}`),
  'short names before long headers': (n) => get(`/v1/health/service/${name(n)}?cached`, `Ignored: ${LONG}\r\n`),
  'refused leaf certificates': (n) => get(`/v1/agent/connect/ca/leaf/${name(n)}?ignored=${LONG}`, '', 403),
}

for (const [what, request] of Object.entries(CASES)) {
  test(what, async () => {
    await request(REQUESTS)
    const before = await liveBytes()
    for (let n = 0; n < REQUESTS; n++) await request(n)
    const growth = (await liveBytes()) - before
    // The cached reads with long names stay, as far as the budget of all caches allows.
    assert.ok(growth < (what.startsWith('cached') ? 32 : 8) * MB, `${Math.round(growth / MB)} MB were retained`)
  })
}

test('an unfinished body in chunks of one byte', async () => {
  const before = await liveBytes()
  const socket = open()
  socket.write(
    'PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\nX-Consul-Token: root\r\nTransfer-Encoding: chunked\r\n\r\n',
  )
  await new Promise((written) => socket.write('1\r\nx\r\n'.repeat(300_000), written))
  // The agent reads the rest from the kernel while it serves these.
  for (let n = 0; n < REQUESTS; n++) await get('/v1/status/leader')
  const growth = (await liveBytes()) - before
  socket.write('0\r\n\r\n')
  assert.match(await text(socket), /^HTTP\/1.1 200 /)
  const stored = await fetch(`${agent.http}/v1/kv/a?raw`, { headers: { 'X-Consul-Token': 'root' } })
  assert.equal((await stored.text()).length, 300_000)
  assert.ok(growth < 8 * MB, `${Math.round(growth / MB)} MB are held`)
})
