import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connect } from '../../client/index.ts'
import { type Agent, startTestAgent } from '../../testing.ts'
import { cannedAgent, run } from '../canned.suite.ts'

let agent: Agent
before(async () => {
  agent = await startTestAgent()
})
after(() => agent.stop())

const client = () => connect({ address: agent.http, env: {} })
const lock = (...args: string[]) => run(['lock', ...args], { env: { CONSUL_HTTP_ADDR: agent.http } })
const failure = (message: string) => ({ code: 1, out: '', err: `${message}\n` })

for (const limit of [1, 2]) {
  test(`with -n=${limit}, no key and no session is left behind`, async () => {
    const { code, out } = await lock('-verbose', `-n=${limit}`, `clean/./${limit}`, 'exit 0')
    assert.equal(code, 0)
    assert.match(out, /Cleanup succeeded\n$/)
    assert.deepEqual((await client().kv.list('clean')).value, [])
    assert.deepEqual((await client().session.list()).value, [])
  })
}

test("the command waits for the library's lock, and shares its semaphore", async (t) => {
  const held = await client().lock('busy/.lock')
  t.after(() => held![Symbol.asyncDispose]())
  assert.deepEqual(
    await lock('-timeout=1ms', 'busy', 'exit 0'),
    failure('Shutdown triggered or timeout during lock acquisition'),
  )
  const slot = await client().semaphore('shared', 2)
  t.after(() => slot![Symbol.asyncDispose]())
  assert.match((await lock('-verbose', '-n=2', 'shared', 'exit 0')).out, /Cleanup aborted, lock in use\n$/)
  assert.deepEqual(
    await lock('-n=3', 'shared', 'exit 0'),
    failure('Lock acquisition failed: semaphore limit conflict (lock: 2, local: 3)'),
  )
})

test("a key of another use is refused with Consul's messages", async () => {
  await client().kv.put('taken/.lock', 'x')
  const refusal = (use: string) => failure(`Lock acquisition failed: Existing key does not match ${use} use`)
  assert.deepEqual(await lock('taken', 'exit 0'), refusal('lock'))
  assert.deepEqual(await lock('-n=2', 'taken', 'exit 0'), refusal('semaphore'))
})

test('an error names the step that failed', async () => {
  const { env } = await cannedAgent({
    'GET /v1/agent/self': { body: {} },
    'PUT /v1/session/create': { status: 500, body: 'No cluster leader' },
  })
  const { err } = await run(['lock', 'x', 'exit 0'], { env })
  assert.match(err, /^Lock acquisition failed: failed to create session: .*500 \(No cluster leader\)/)
})
