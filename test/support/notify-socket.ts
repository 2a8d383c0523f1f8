/** A notification socket like systemd's for `Type=notify` units, on which services report readiness. */
import assert from 'node:assert/strict'
import { chmodSync } from 'node:fs'
import { AF_UNIX, loadLibc, SOCK_DGRAM, unixAddress } from '../../src/host/net/unix-datagram.ts'

const MSG_DONTWAIT = 0x40
const POLL_MS = 10
const WAIT_MS_MAX = 30_000

export interface Notices {
  next(): Promise<string>
  close(): void
}

export function listenForNotices(path: string): Notices {
  const { socket, bind, recv, close } = loadLibc()!
  const fd = socket(AF_UNIX, SOCK_DGRAM, 0)
  const address = unixAddress(path)
  assert.equal(bind(fd, address, address.length), 0)
  // Writable by all users.
  chmodSync(path, 0o666)
  return {
    async next() {
      const bytes = new Uint8Array(1000)
      for (const until = Date.now() + WAIT_MS_MAX; Date.now() < until;) {
        const length = Number(recv(fd, bytes, BigInt(bytes.length), MSG_DONTWAIT))
        if (length > 0) return Buffer.from(bytes.subarray(0, length)).toString()
        await new Promise((done) => setTimeout(done, POLL_MS))
      }
      throw new Error('timed out waiting for a notification')
    },
    close: () => void close(fd),
  }
}
