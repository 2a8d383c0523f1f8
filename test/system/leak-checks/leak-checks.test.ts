/**
 * The harness's own checks (support/leaks.ts): each kind of fault fails a test, and a healthy agent's clients do not.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { before, suite, test } from 'node:test'
import { type Finding, loggedExceptions, persistent } from '../../support/leaks.ts'
import { runCommand } from '../../support/process.ts'
import { socketsOf } from '../../support/sockets.ts'
import { makeUntil } from '../../support/until.ts'

const skip = process.platform !== 'linux' && 'sockets are read from /proc'

suite('a test that asserts nothing', { skip }, () => {
  let report = ''
  /** The TAP block of one test. */
  const resultOf = (title: string) =>
    new RegExp(`^(not )?ok \\d+ - ${title}\\n[^]*?^  \\.\\.\\.$`, 'm').exec(report)?.[0] ?? report

  before(async () => {
    const args = [
      '--conditions=proconsul-source',
      '--test-reporter=tap',
      // The leaks would keep it running.
      '--test-force-exit',
      join(import.meta.dirname, 'faulty-agents.fixture.ts'),
    ]
    const env = { NODE_TEST_CONTEXT: '', PROCONSUL_LEAK_PATIENCE_MS: '200' }
    const { code, stdout, stderr } = await runCommand(args, { command: process.execPath, env, timeoutMs: 240_000 })
    report = stdout + stderr
    assert.equal(code, 1, report)
  })

  const expected: [title: string, fixture: string, finding: RegExp][] = [
    ['keeps a socket that its client has closed', 'socket', /sockets: fd \d+.*its peer has gone/],
    ['leaves a timer behind when it stops', 'timer', /timers: due in \d+ ms after the stop: function forgotten/],
    ['goes on with a blocking query whose client has gone', 'watch', /watches: GET \/v1\/kv\/watched\?index=1000000/],
    ['keeps a subscription of a client agent that has gone', 'subscription', /subscriptions: 1 subscriptions without/],
    ['logs an exception', 'exception', /exceptions: .*Unexpected failure.*TypeError: broken on purpose/],
    ['is a process that keeps closed sockets', 'process', /sockets: fd \d+.*its peer has gone/],
    ['is a process that piles up blocking queries', 'background work', /watches: \d+ blocking queries without/],
    ['is a process that piles up timers', 'background work', /timers: \d+ timers without/],
  ]
  for (const [title, fixture, finding] of expected) {
    test(`fails if its agent ${title}`, () => {
      assert.match(resultOf(fixture), /^not ok/)
      assert.match(resultOf(fixture), finding)
    })
  }

  test('fails with its file if an agent process shared by the file logs an exception', () => {
    assert.match(report, /exceptions: .*Cannot read properties of undefined/)
  })

  test('still runs its own cleanup when it fails', () => {
    assert.match(report, /^cleaned up$/m)
  })

  test('passes if it declares the exception that it provokes', () => {
    assert.match(resultOf('declared exception'), /^ok/)
  })
})

test('a half-closed connection counts as connected until its client closes it', { skip }, async (t) => {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true }).end()
  const [accepted] = (await once(server, 'connection')) as [Socket]
  t.after(() => accepted.destroy())
  server.close()
  await once(accepted.resume(), 'end')
  const until = makeUntil(60_000)
  const is = (state: string) => async () =>
    socketsOf(process.pid).some((each) => each.localPort === port && each.state === state)
  await until('it is connected', is('connected'))
  client.destroy()
  await until('it is abandoned', is('abandoned'))
})

test('resources released late are not leaks, even while other clients come and go', async () => {
  const finding = (key: string): Finding => ({ kind: 'sockets', key, detail: '' })
  const samples = [[finding('a')], [finding('a'), finding('b')], [finding('b'), finding('c')]]
  assert.deepEqual(await persistent(() => samples.shift()!, {}), [])
  assert.equal(samples.length, 0)
})

test('exceptions are recognized in text and JSON logs, and ordinary errors are not', () => {
  const stack = 'Error: boom\n    at handle (file:///src/agent/x.ts:10:5)'
  assert.equal(loggedExceptions(`[ERROR] agent.rpc: RPC failed: error="${stack}"`).length, 1)
  assert.equal(loggedExceptions(JSON.stringify({ '@message': 'RPC failed', error: stack })).length, 1)
  assert.equal(loggedExceptions('[ERROR] agent: failed to reconcile: error="rows.map is not a function"').length, 1)
  assert.deepEqual(loggedExceptions('[ERROR] agent.http: Request error: error="No cluster leader"'), [])
})
