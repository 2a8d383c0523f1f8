/** When a request is late: of one with a bound the whole counts, of an archive only that it goes on. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { suite, test } from 'node:test'
import type { HttpHandler } from '../host.ts'
import { HttpConnection, type Site } from './connection.ts'
import { HeldBodies } from './held-bodies.ts'

const WHOLE = 10

/** A connection whose client sends a piece in each sweep. */
function connection(bytesMax: number, handle: HttpHandler) {
  const site: Site = {
    handle,
    bodyBytesMax: () => bytesMax,
    connections: new Set(),
    held: new HeldBodies(),
    headBytesMax: 1000,
    reportLimit() {},
    sweeps: 1,
    closing: false,
  }
  let written = ''
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _, done) {
      written += String(chunk)
      done()
    },
  })
  const turn = () => new Promise<void>((done) => setImmediate(done))
  const one = new HttpConnection(site, socket as unknown as Socket)
  return {
    written: () => written,
    async send(text: string) {
      socket.push(text)
      await turn()
    },
    async sweep() {
      site.sweeps += 1
      one.expire(2, WHOLE)
      await turn()
    },
  }
}

const HEAD = 'PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\n'

suite('late requests', () => {
  test('an archive may take any time, as long as it goes on', async () => {
    const client = connection(Number.POSITIVE_INFINITY, async ({ chunks }) => {
      let bytes = 0
      for await (const chunk of chunks!) bytes += chunk.length
      return { status: 200, headers: [], body: `${bytes}` }
    })
    await client.send(HEAD)
    for (let i = 0; i < 50; i++) {
      await client.sweep()
      await client.send('x')
    }
    assert.match(client.written(), /^HTTP\/1\.1 200 .*\r\n\r\n50$/s)
  })

  test('one that stops coming is given up', async () => {
    const client = connection(Number.POSITIVE_INFINITY, async ({ chunks }) => {
      for await (const _ of chunks!) {
      }
      return { status: 200, headers: [] }
    })
    await client.send(`${HEAD}x`)
    for (let i = 0; i <= WHOLE + 1; i++) await client.sweep()
    await client.send('y'.repeat(49))
    assert.equal(client.written(), '')
  })

  test('any other body must be whole in time', async () => {
    const client = connection(1000, () => ({ status: 200, headers: [] }))
    await client.send(HEAD)
    for (let i = 0; i <= WHOLE + 1; i++) {
      await client.sweep()
      await client.send('x')
    }
    assert.match(client.written(), /^HTTP\/1\.1 408 /)
  })
})
