import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { MessageChannel } from 'node:worker_threads'
import { ConsulError } from '../../model/errors.ts'
import { Channel, cloneable, type Handlers } from './channel.ts'

interface Api {
  run(input: number): unknown
}

function pair(t: TestContext, run: Handlers<Api>['run'] = () => {}) {
  const { port1, port2 } = new MessageChannel()
  const server = new Channel<Api, object>(port1, { run })
  const client = new Channel<object, Api>(port2, {})
  t.after(() => {
    server.close()
    client.close()
  })
  return { server, client }
}

test('calls and notifications are handled in order, also across batches and time slices', async (t) => {
  const seen: number[] = []
  const { client } = pair(t, (input) => {
    for (const end = performance.now() + 0.02; performance.now() < end;);
    return seen.push(input)
  })
  for (let i = 0; i < 1000; i++) client.notify('run', i)
  assert.equal(await client.call('run', 1000), 1001)
  assert.deepEqual(seen, [...seen.keys()])
})

test('an error keeps its code and kind', async (t) => {
  const { client } = pair(t, async (input) => {
    throw input === 0 ? new ConsulError('not-found', 'gone', { kind: 'unknown-check' }) : new TypeError('bug')
  })
  await assert.rejects(client.call('run', 0), { code: 'not-found', kind: 'unknown-check', message: 'gone' })
  await assert.rejects(
    client.call('run', 1),
    (error: Error) => !(error instanceof ConsulError) && error.message === 'bug',
  )
})

test('a cancellation reaches the handler, and closing fails the pending calls', async (t) => {
  const { client } = pair(
    t,
    (_, signal) => new Promise((resolve) => signal.addEventListener('abort', () => resolve('aborted'))),
  )
  assert.equal(await client.call('run', 0, AbortSignal.abort()), 'aborted')
  const pending = client.call('run', 0)
  client.close()
  await assert.rejects(pending, { code: 'shutting-down' })
})

test('a stream is pulled on demand, and ends when its reader does', async (t) => {
  const { server, client } = pair(t)
  let produced = 0
  const ended = Promise.withResolvers<void>()
  function* endless() {
    try {
      for (;;) yield String(++produced)
    } finally {
      ended.resolve()
    }
  }
  for await (const chunk of client.readStream(server.offerStream(endless()))) if (String(chunk) === '3') break
  await ended.promise
  assert.equal(produced, 3)
})

test('a stream that fails or is withdrawn does not look complete', async (t) => {
  const { server, client } = pair(t)
  async function* failing() {
    yield Buffer.from('a')
    throw new Error('truncated')
  }
  await assert.rejects(buffer(client.readStream(server.offerStream(failing()))), /truncated/)
  const stream = server.offerStream(['a'])
  server.withdrawStream(stream)
  await assert.rejects(buffer(client.readStream(stream)), /closed/)
})

test('a view does not take the rest of its buffer along', () => {
  assert.equal(structuredClone(cloneable(Buffer.from('pooled'))).buffer.byteLength, 6)
})
