import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { AF_UNIX, loadLibc, SOCK_DGRAM, unixAddress } from '../net/unix-datagram.ts'
import { notifyReady } from './ready.ts'

const MSG_DONTWAIT = 0x40

const libc = loadLibc()

suite('readiness notification', { skip: libc === undefined && 'needs node:ffi' }, () => {
  /** Returns the datagram that `run` sends to the socket. It is readable as soon as it is sent. */
  function receiveAt(path: string, run: (failed: (reason: string) => void) => void): string {
    const { socket, bind, recv, close } = libc!
    const fd = socket(AF_UNIX, SOCK_DGRAM, 0)
    try {
      const address = unixAddress(path)
      assert.equal(bind(fd, address, address.length), 0)
      run((reason) => assert.fail(reason))
      const bytes = new Uint8Array(100)
      return Buffer.from(bytes.subarray(0, Number(recv(fd, bytes, 100n, MSG_DONTWAIT)))).toString()
    } finally {
      close(fd)
    }
  }

  test('sends one datagram to a path socket or an abstract socket', () => {
    const folder = mkdtempSync(join(tmpdir(), 'proconsul-ready-'))
    for (const path of [join(folder, 'notify'), `@proconsul-ready-${process.pid}`]) {
      assert.equal(
        receiveAt(path, (failed) => notifyReady(path, failed)),
        'READY=1',
      )
    }
    rmSync(folder, { recursive: true })
  })

  test('reports a failed send, and does nothing without a socket', () => {
    const errors: string[] = []
    notifyReady('/nowhere/at/all', (reason) => errors.push(reason))
    notifyReady(`/${'x'.repeat(200)}`, (reason) => errors.push(reason.slice(0, 28)))
    notifyReady(undefined, (reason) => errors.push(reason))
    notifyReady('', (reason) => errors.push(reason))
    assert.deepEqual(errors, ['failed to send to /nowhere/at/all', 'Unix socket path is too long'])
  })
})
