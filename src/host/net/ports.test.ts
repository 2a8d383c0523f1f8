import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseServices } from './ports.ts'

test('parses service names and aliases per protocol', () => {
  const ports = parseServices('# comment\nhttp-alt\t8080/tcp\twebcache\t# WWW\nhttp-alt 8081/udp\nbroken\nodd x/tcp\n')
  assert.equal(ports.get('http-alt/tcp'), 8080)
  assert.equal(ports.get('webcache/tcp'), 8080)
  assert.equal(ports.get('http-alt/udp'), 8081)
  assert.equal(ports.get('odd/tcp'), undefined)
  // Built in.
  assert.equal(ports.get('https/tcp'), 443)
})
