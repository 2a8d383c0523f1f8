/** Checks that a timed response ends with its last byte, wherever the socket splits it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ResponseReader } from './timed-http.ts'

const CHUNKED = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n'

/** @returns the status and body, and the bytes that were not needed */
function readByBytes(response: string, until?: string): [number, string, number] | undefined {
  const reader = new ResponseReader(until)
  for (const [n, byte] of Buffer.from(response).entries()) {
    const read = reader.add(Buffer.of(byte))
    if (read !== undefined) return [read.status, String(read.body), response.length - n - 1]
  }
  return undefined
}

test('a body ends at its length', () => {
  assert.deepEqual(readByBytes('HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nno'), [404, 'no', 0])
  assert.deepEqual(readByBytes('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n'), [200, '', 0])
})

test('a chunked body ends at its last chunk, and not at data that looks like it', () => {
  assert.deepEqual(readByBytes(`${CHUNKED}5\r\n0\r\n\r\n\r\na\r\n0123456789\r\n0\r\n\r\n`), [
    200,
    '0\r\n\r\n0123456789',
    0,
  ])
})

test('a stream ends at the awaited text', () => {
  assert.deepEqual(readByBytes(`${CHUNKED}2\r\nab\r\n2\r\ncd\r\n`, 'bc'), [200, 'abc', 3])
  assert.equal(readByBytes(`${CHUNKED}2\r\nab\r\n`, 'bc'), undefined)
})
