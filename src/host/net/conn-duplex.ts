/** Wraps a `Conn` in a Node `Duplex`, for Node modules that need a stream. */
import { Duplex } from 'node:stream'
import type { Conn, ConnHandler } from '../host.ts'

/** @returns the stream, and the handler to pass to `conn.open` */
export function duplexOf(conn: Conn): { duplex: Duplex; handler: ConnHandler } {
  let drained: (() => void) | undefined
  let closed = false
  const duplex = new Duplex({
    read: () => conn.resume(),
    write(chunk: Buffer, _encoding, done) {
      if (conn.write(chunk) || conn.unsent === 0) done()
      else drained = done
    },
    final(done) {
      conn.end()
      done()
    },
    destroy(error, done) {
      if (!closed) conn.destroy()
      done(error)
    },
  })
  duplex.on('error', () => {})
  const handler: ConnHandler = {
    data(chunk) {
      if (!duplex.push(chunk)) conn.pause()
    },
    end: () => void duplex.push(null),
    drain() {
      const done = drained
      drained = undefined
      done?.()
    },
    close() {
      closed = true
      duplex.destroy()
    },
  }
  return { duplex, handler }
}
