/**
 * What all providers share: retries, limits and cancellation. Kubernetes without TLS is the simplest one to show it.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { k8sPod, kubeconfig } from '../../../../test/support/cloud/k8s.ts'
import { type MockResponse, startMock } from '../../../../test/support/cloud/server.ts'
import { lookupFixture } from './lookup.testing.ts'

const SOURCE = 'provider=k8s'

async function setUp(t: TestContext, ...responses: MockResponse[]) {
  const mock = await startMock(() => responses.shift() ?? { body: { items: [k8sPod('10.0.0.1')] } })
  t.after(mock.stop)
  const fixture = lookupFixture(t)
  fixture.write('.kube/config', kubeconfig({ server: mock.url }, {}))
  return { ...fixture, mock }
}

const throttled = (value: string) => ({ status: 429, headers: { 'retry-after': value } })

test('waits as long as Retry-After asks, in seconds or until a date', async (t) => {
  const { find, waits } = await setUp(t, throttled('7'), throttled(new Date(Date.now() + 60_000).toUTCString()))
  assert.deepEqual(await find(SOURCE), ['10.0.0.1'])
  assert.equal(waits[0], 7_000)
  assert.ok(waits[1]! > 10_000, String(waits))
})

test('backs off exponentially, and gives up after five attempts', async (t) => {
  const { failure, waits } = await setUp(t, ...Array.from({ length: 5 }, () => ({ status: 503, body: '<html>' })))
  assert.match(await failure(SOURCE), /^discover-k8s: http:[^?]*\/pods: 503 Service Unavailable$/)
  assert.equal(waits.length, 4)
  for (const [at, ms] of waits.entries()) assert.ok(ms >= 250 * 2 ** at && ms <= 750 * 2 ** at, String(waits))
})

test('fails at once on what a retry would not repair', async (t) => {
  for (const [response, error] of [
    [throttled('3600'), /429 Too Many Requests$/],
    [{ status: 403, body: { message: 'x'.repeat(100_000) } }, /^.{0,1100}$/],
    [{ body: '{"items": s3same' }, /the response of \S+ is not valid JSON$/],
  ] as const) {
    const { failure, waits } = await setUp(t, response)
    assert.match(await failure(SOURCE), error)
    assert.deepEqual(waits, [])
  }
})

test('limits the size of responses, the pages and the addresses', async (t) => {
  const { find, failure, mock } = await setUp(t)
  mock.intercept = () => ({ body: ' '.repeat(5 << 20) })
  assert.match(await failure(SOURCE), /pods": .*response body exceeds 4194304 bytes/)
  mock.intercept = () => ({ body: { metadata: { continue: 'again' } } })
  assert.match(await failure(SOURCE), /the same page twice/)
  mock.intercept = () => ({ body: { items: Array.from({ length: 1_001 }, (_, n) => k8sPod(`fd00::${n}`)) } })
  assert.equal((await find(SOURCE)).length, 1_000)
})

for (const [end, error] of [
  ['expire', /no result within 120s/],
  ['stop', /aborted/],
] as const) {
  test(`a lookup without a response ends at: ${end}`, async (t) => {
    const fixture = await setUp(t)
    fixture.mock.intercept = () => new Promise(() => fixture[end]())
    assert.match(await fixture.failure(SOURCE), error)
    assert.equal(fixture.mock.requests.length, 1)
  })
}

test('other providers are refused by name', async (t) => {
  const { failure } = lookupFixture(t)
  for (const name of ['digitalocean', 'hcp', 'constructor']) {
    assert.match(await failure(`provider=${name}`), new RegExp(`^discover-${name}: unsupported provider: use "exec="`))
  }
})
