/** The hub's idle timeout. Mock timers are global, so no agent runs in this process. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Hub, type Tab } from './hub.ts'

test('the live hub reports an agent that goes silent, and reconnects', async (context) => {
  context.mock.timers.enable({ apis: ['setTimeout'] })
  /** The attempts to connect. Each hangs until it is given a response. */
  const attempts: { signal: AbortSignal; respond(): void; keepAlive(): void }[] = []
  context.mock.method(globalThis, 'fetch', (_: string, { signal }: { signal: AbortSignal }) => {
    return new Promise((resolve, reject) => {
      const body = new ReadableStream({
        start(stream) {
          const keepAlive = () => stream.enqueue(new TextEncoder().encode(':\n\n'))
          attempts.push({ signal, respond: () => resolve({ ok: true, body }), keepAlive })
          signal.addEventListener('abort', () => {
            stream.error(signal.reason)
            reject(signal.reason)
          })
        },
      })
    })
  })
  const advance = async (ms: number) => {
    await setImmediate()
    context.mock.timers.tick(ms)
    await setImmediate()
  }
  let isConnected = true
  const tab: Tab = (message) => {
    if (message.kind === 'connection') isConnected = message.connected
  }
  const hub = new Hub('http://agent.invalid')
  hub.subscribe(tab, { token: '', urls: ['/v1/status/leader'] })
  context.after(() => hub.subscribe(tab, { token: '', urls: [] }))

  attempts[0]!.respond()
  for (let i = 0; i < 5; i++) {
    attempts[0]!.keepAlive()
    await advance(10_000)
  }
  assert.deepEqual([isConnected, attempts.length], [true, 1])
  await advance(15_000)
  assert.deepEqual([isConnected, attempts[0]!.signal.aborted], [false, true])

  // A frozen agent still accepts connections.
  await advance(2000)
  await advance(25_000)
  await advance(2000)
  assert.deepEqual([isConnected, attempts[1]!.signal.aborted], [false, true])
  attempts[2]!.respond()
  await advance(0)
  assert.equal(isConnected, true)
})
