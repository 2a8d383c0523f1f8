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
  const { code, err } = await lock('-n=3', 'shared', 'exit 0')
  assert.equal(code, 1)
  assert.match(
    err,
    /^Lock acquisition failed: semaphore limit conflict \(lock: 2, local: 3\)\nHint: .*is held. Use -n=2/,
  )
  assert.doesNotMatch(err, /kv delete/)
})

test("a key of another use is refused with Consul's messages, and the advice removes it", async () => {
  const plainKey = (prefix: string) => client().kv.put(`${prefix}/.lock`, 'x')
  async function deadHolder(prefix: string) {
    const slot = await client().semaphore(prefix, 2)
    await client().session.destroy(slot!.session)
  }
  for (const [prefix, leave, limit, message] of [
    ['plain-1', plainKey, 1, 'Existing key does not match lock use'],
    ['plain-2', plainKey, 2, 'Existing key does not match semaphore use'],
    ['dead-1', deadHolder, 1, 'Existing key does not match lock use'],
    ['dead-3', deadHolder, 3, 'semaphore limit conflict (lock: 2, local: 3)'],
  ] as const) {
    await leave(prefix)
    const { code, err } = await lock(`-n=${limit}`, prefix, 'exit 0')
    assert.deepEqual([code, err.split('\n')[0]], [1, `Lock acquisition failed: ${message}`])
    const cure = /^ +consul (kv delete -cas .*)$/m.exec(err)![1]!.split(' ')
    assert.equal((await run(cure, { env: { CONSUL_HTTP_ADDR: agent.http } })).code, 0)
    assert.equal((await lock(`-n=${limit}`, prefix, 'exit 0')).code, 0, prefix)
  }
})

test('a command that cannot start is a failure, and one that fails only with -child-exit-code', async () => {
  const codeOf = async (...args: string[]) => (await lock(...args)).code
  assert.equal(await codeOf('-shell=false', 'start', '/no/such/program'), 1)
  assert.equal(await codeOf('start', '/no/such/program 2>/dev/null'), 1)
  assert.equal(await codeOf('-child-exit-code', '-shell=false', 'start', '/no/such/program'), 2)
  assert.equal(await codeOf('start', 'exit 3'), 0)
})

test("a lost lock is a failure, and the session's name has no word of the command", async () => {
  const { kv, session } = client()
  const result = lock('lost', 'PASSWORD=canary exec sleep 600')
  let read = await kv.get('lost/.lock')
  while (!read.value?.Session) read = await kv.get('lost/.lock', { index: read.meta.index })
  const { value: holder } = await session.info(read.value.Session)
  await session.destroy(holder!.ID)
  const { code, err } = await result
  assert.deepEqual([code, holder!.Name], [1, "Consul lock at 'lost'"])
  assert.match(err, /terminated because the lock was lost/)
})

test('an error names the step that failed', async () => {
  const { env } = await cannedAgent({
    'GET /v1/agent/self': { body: {} },
    'PUT /v1/session/create': { status: 500, body: 'No cluster leader' },
  })
  const { err } = await run(['lock', 'x', 'exit 0'], { env })
  assert.match(err, /^Lock acquisition failed: failed to create session: .*500 \(No cluster leader\)/)
})
