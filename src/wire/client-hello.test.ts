import assert from 'node:assert/strict'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { type ConnectionOptions, connect } from 'node:tls'
import fc from '../../test/support/fast-check.ts'
import { helloBytesNeeded, serverNameOf } from './client-hello.ts'

/** The first bytes that OpenSSL sends. */
function helloOf(options: ConnectionOptions): Promise<Buffer> {
  return new Promise((resolve) => {
    const socket = new Duplex({
      read() {},
      write(chunk: Buffer) {
        resolve(chunk)
        setImmediate(() => tls.destroy())
      },
    })
    const tls = connect({ ...options, socket }).on('error', () => {})
  })
}

test('reads the name of TLS 1.2 and 1.3, in lower case', async () => {
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    const hello = await helloOf({ servername: 'Server.dc1.peering.x', ALPNProtocols: ['h2'], maxVersion })
    assert.equal(helloBytesNeeded(hello), hello.length)
    assert.equal(serverNameOf(hello), 'server.dc1.peering.x')
  }
  assert.equal(serverNameOf(await helloOf({ host: '127.0.0.1' })), '')
})

test('a truncated hello asks for more, and never gives part of a name', async () => {
  const hello = await helloOf({ servername: 'a.example' })
  for (let length = 0; length < hello.length; length++) {
    const start = hello.subarray(0, length)
    assert.ok(helloBytesNeeded(start) > length)
    assert.ok(['', 'a.example'].includes(serverNameOf(start)))
  }
})

test('anything but a handshake is decided by its first byte', () => {
  assert.equal(helloBytesNeeded(Buffer.from('P')), 1)
  assert.equal(serverNameOf(Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')), '')
})

test('a damaged hello needs at most one record, and its name is a part of it', async () => {
  const hello = await helloOf({ servername: 'a.example', maxVersion: 'TLSv1.2' })
  const damage = fc.array(fc.tuple(fc.nat(hello.length - 1), fc.nat(255)), { maxLength: 6 })
  const property = fc.property(damage, (changes) => {
    const bytes = Buffer.from(hello)
    for (const [at, value] of changes) bytes[at] = value
    assert.ok(helloBytesNeeded(bytes) <= 5 + 16_384)
    assert.ok(bytes.toString('latin1').toLowerCase().includes(serverNameOf(bytes)))
  })
  await fc.assert(property, { seed: 1, numRuns: 5_000 })
})
