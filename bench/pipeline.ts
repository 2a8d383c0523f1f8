/**
 * A minimal pipelined HTTP/1.1 client on raw sockets, which counts responses without parsing them, so that the load
 * generator is not the bottleneck.
 */
import { connect, type Socket } from 'node:net'

const HEAD = Buffer.from('HTTP/1.1 ')

export interface Load {
  /** Number of responses so far. */
  done(): number
  /** Stops sending, and resolves when the in-flight requests have completed. */
  stop(): Promise<void>
  /** Resolves when `next` is exhausted and all requests have completed. Rejects on the first non-2xx response. */
  finished: Promise<void>
}

/** @param next returns the next request's bytes, or undefined when done */
export function pipeline(port: number, connections: number, depth: number, next: () => Buffer | undefined): Load {
  let done = 0
  let stopped = false
  const one = () =>
    new Promise<void>((resolve, reject) => {
      const socket: Socket = connect({ host: '127.0.0.1', port, noDelay: true })
      let open = 0
      let rest: Buffer = Buffer.alloc(0)
      const fill = () => {
        const requests: Buffer[] = []
        while (open < depth && !stopped) {
          const request = next()
          if (request === undefined) break
          requests.push(request)
          open += 1
        }
        if (requests.length > 0) socket.write(Buffer.concat(requests))
        else if (open === 0) socket.end()
      }
      socket.on('connect', fill)
      socket.on('error', reject)
      socket.on('close', () => (open === 0 ? resolve() : reject(new Error('the connection was closed'))))
      socket.on('data', (chunk: Buffer) => {
        const data = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
        let from = 0
        for (let at = data.indexOf(HEAD); at >= 0 && at + HEAD.length < data.length; at = data.indexOf(HEAD, from)) {
          if (data[at + HEAD.length] !== 0x32) {
            reject(new Error(data.toString('latin1', at)))
            socket.destroy()
            return
          }
          from = at + HEAD.length
          open -= 1
          done += 1
        }
        rest = Buffer.from(data.subarray(Math.max(from, data.length - HEAD.length)))
        fill()
      })
    })
  const finished = Promise.all(Array.from({ length: connections }, one)).then(() => undefined)
  finished.catch(() => {})
  return {
    done: () => done,
    stop() {
      stopped = true
      return finished
    },
    finished,
  }
}

export function put(path: string, body: Uint8Array | string): Buffer {
  const bytes = typeof body === 'string' ? Buffer.from(body) : body
  return Buffer.concat([
    Buffer.from(`PUT ${path} HTTP/1.1\r\nHost: bench\r\nContent-Length: ${bytes.length}\r\n\r\n`),
    bytes,
  ])
}
