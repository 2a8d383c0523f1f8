/**
 * Compares the outbound HTTP client with the recorded behavior of Go's, on a server that cuts, stalls, redirects,
 * compresses and negotiates: the requests that arrive, and the response or error that the caller gets.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { send } from '../../../src/host/http-client/client.ts'
import { CASES } from './cases.ts'
import { type Outcome, startServer } from './server.ts'

const TIMEOUT_MS = 60_000
const { outcomes } = JSON.parse(readFileSync(join(import.meta.dirname, 'testdata/go.json'), 'utf8')) as {
  outcomes: Record<string, Outcome>
}
const server = await startServer(CASES)
after(server.close)

for (const [name, each] of Object.entries(CASES)) {
  test(name, async (t) => {
    // A stalled request times out as soon as the client has all that the server will send.
    const stalls = each.ending === 'stall'
    if (stalls) t.mock.timers.enable({ apis: ['setTimeout'] })
    const expire = () => void (stalls && setImmediate(() => t.mock.timers.tick(TIMEOUT_MS)))
    server.hooks.onRequest = each.responses?.[0] === '' ? expire : () => {}
    let body = ''
    const result = await send(server.requestOf(each), {
      tls: { skipVerify: true, serverName: '' },
      timeoutMs: TIMEOUT_MS,
      redirects: {},
      onBody(chunk) {
        body += Buffer.from(chunk).toString()
        expire()
      },
    }).then(
      ({ status }) => ({ status, ...(body !== '' && { body }) }),
      (error: Error) => ({ error: error.message }),
    )

    const go = outcomes[name]!
    const { requests = go.requests, ...ours } = each.differs?.outcome ?? {}
    if (ours.error !== undefined) assert.ok(go.error, 'Go fails too')
    const expected = { ...(Object.keys(ours).length > 0 ? ours : go), requests }
    if (each.differs !== undefined) assert.notDeepEqual(expected, go, 'the difference has gone')
    assert.deepEqual(server.outcomeOf(each, result), expected)
  })
}
