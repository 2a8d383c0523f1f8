/** An exception while a connection parses a request or writes a response ends that connection, and is reported. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { Duplex, Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as tick } from 'node:timers/promises'
import { IGNORE_LIMITS } from '../../base/limits/limits.ts'
import { manualTransfers } from '../../base/limits/transfers.testing.ts'
import { HeadParser } from '../../wire/http.ts'
import * as h2 from '../../wire/http2/client.testing.ts'
import type { HttpResponse } from '../host.ts'
import { NODE_LOOP, Scheduler } from '../scheduler.ts'
import { HttpConnection } from './connection.ts'
import { Http2Connection } from './http2-connection.ts'
import type { ListenerState } from './listener-state.ts'

function bug(): never {
  throw new Error('bug')
}

const unwritable = (body?: HttpResponse['body']): HttpResponse => ({
  get status() {
    return bug()
  },
  headers: [],
  body,
})

const UNWRITABLE_CHUNK = Object.defineProperty(Buffer.of(1), 'length', { get: bug })

const RESPONSES: Record<string, () => HttpResponse | Promise<HttpResponse>> = {
  '/good': () => ({ status: 200, headers: [], body: 'fine' }),
  '/at-once': () => unwritable(),
  '/later': async () => unwritable(),
  '/streamed': () => unwritable(['a']),
  '/chunk': () => ({ status: 200, headers: [], body: Readable.from([UNWRITABLE_CHUNK]) }),
}

function listen(protocol: 'HTTP/1' | 'HTTP/2') {
  const contained: string[] = []
  const listener: ListenerState = {
    handle: ({ url }) => RESPONSES[url]!(),
    bodyBytesMax: bug,
    connections: new Set(),
    expendable: new Set(),
    transfers: manualTransfers('HTTP').transfers,
    reportLimit: IGNORE_LIMITS,
    contain: (scope, error) => void contained.push(`${scope}: ${error}`),
    headBytesMax: 1000,
    scheduler: new Scheduler({ ...NODE_LOOP, now: () => 0 }),
    sweeps: 1,
    closing: false,
    refusesKeepAlive: false,
    holdsRequests: false,
  }
  function request(url: string) {
    let received = ''
    const duplex = new Duplex({
      read() {},
      write(chunk: Buffer, _, done) {
        received += chunk.toString('latin1')
        done()
      },
    })
    const socket = duplex as unknown as Socket
    const hasBody = url === '/body'
    if (protocol === 'HTTP/1') {
      new HttpConnection(listener, socket)
      socket.push(`GET ${url} HTTP/1.1\r\nHost: x\r\nContent-Length: ${hasBody ? 1 : 0}\r\n\r\n`)
    } else {
      new Http2Connection(listener, socket, () => {})
      socket.push(Buffer.concat([h2.HELLO, hasBody ? h2.put(1) : h2.get(1, url)]))
    }
    return { socket, received: () => received }
  }
  /** Sends a good request in the same event loop tick. */
  async function assertContained(url: string): Promise<void> {
    const [bad, good] = [request(url), request('/good')]
    await once(bad.socket, 'close')
    while (!good.received().includes('fine')) await tick()
    assert.deepEqual([contained, listener.connections.size], [['connection: Error: bug'], 1])
  }
  return assertContained
}

for (const protocol of ['HTTP/1', 'HTTP/2'] as const) {
  for (const url of ['/body', '/at-once', '/later', '/streamed', '/chunk']) {
    test(`${protocol}: ${url}`, () => listen(protocol)(url))
  }
}

test('HTTP/1: the parser', (t) => {
  t.mock.method(HeadParser.prototype, 'parse', bug, { times: 1 })
  return listen('HTTP/1')('/good')
})
