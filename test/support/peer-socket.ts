/**
 * Scripted TCP peers that observe, through Linux's /proc, the socket at their other end, which must belong to this
 * process. A peer cannot otherwise distinguish a closed socket from one that was shut down or reset but still holds its
 * descriptor.
 */
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { makeUntil } from './until.ts'

export const LOCAL = '127.0.0.1'
export const NO_PROC = !existsSync('/proc/self/net/tcp') && 'needs /proc of Linux'

const until = makeUntil(60_000)

export const ENDINGS = ['FIN', 'RST', 'silence'] as const
export type Ending = (typeof ENDINGS)[number]

/** Latin-1 text to send, or a function to run. */
export type Step = string | ((peer: Peer) => Promise<unknown>)

export class Peer {
  readonly tcp: Socket
  /** `tcp`, or the TLS socket on it. */
  socket: Socket
  readonly #key: string
  #inode: string | undefined

  constructor(tcp: Socket) {
    this.tcp = tcp.on('error', () => {})
    this.socket = tcp
    this.#key = `${tcp.remotePort} ${tcp.localPort}`
  }

  static async connect(port: number): Promise<Peer> {
    const tcp = connect({ host: LOCAL, port, allowHalfOpen: true })
    await once(tcp, 'connect')
    return new Peer(tcp)
  }

  /** Resolves once the other end has accepted the connection and the steps are done. */
  async run(steps: readonly Step[]): Promise<void> {
    await this.#identify()
    for (const step of steps) {
      // On a busy machine, a timeout under test may expire first.
      if (this.tcp.destroyed || this.tcp.readableEnded) break
      if (typeof step === 'string') await new Promise((sent) => this.socket.write(step, 'latin1', sent))
      else await step(this)
    }
    await until('the other end reads', async () => !(await snapshot()).rows.get(this.#key)?.hasUnread)
    this.socket.resume()
  }

  end(ending: Ending): void {
    if (ending === 'FIN') this.socket.end()
    else if (ending === 'RST') this.tcp.resetAndDestroy()
  }

  /** Resolves once the other end has closed its descriptor. */
  released(): Promise<void> {
    return until('the descriptor is closed', async () => !(await snapshot()).open.has(`socket:[${this.#inode}]`))
  }

  /** Resolves once the other end is open and its TCP keepalive timer runs. */
  keptAlive(): Promise<void> {
    return until('TCP keepalive is on', async () => (await snapshot()).rows.get(this.#key)?.hasKeepalive === true)
  }

  destroy(): void {
    this.socket.destroy()
    this.tcp.destroy()
  }

  #identify(): Promise<void> {
    this.tcp.once('end', () => {
      this.#inode ??= 'closed'
    })
    return until('the connection is accepted', async () => {
      const row = (await snapshot()).rows.get(this.#key)
      // Without an inode, a socket is either not accepted yet or closed already.
      if (row !== undefined && (row.inode !== '0' || !row.isEstablished)) this.#inode ??= row.inode
      return this.#inode !== undefined || this.tcp.destroyed || (row === undefined && this.tcp.readableLength > 0)
    })
  }
}

/** Waits for the next bytes from the other end, or for it to close. */
export const receive: Step = ({ socket }) =>
  new Promise((done) => {
    if (socket.destroyed || socket.readableEnded) done(undefined)
    socket.once('data', done).once('end', done).once('close', done).resume()
  }).then(() => socket.pause())

export function handshake(options: () => ConnectionOptions): Step {
  return (peer) => {
    peer.socket = connectTls({ socket: peer.tcp, rejectUnauthorized: false, ...options() }).on('error', () => {})
    return new Promise((done) => peer.socket.once('secureConnect', done).once('close', done))
  }
}

/** Listens for one connection. */
export async function acceptOne(): Promise<{ port: number; accepted: Promise<Peer> }> {
  const server = createServer({ allowHalfOpen: true }).listen(0, LOCAL).unref()
  await once(server, 'listening')
  const accepted = new Promise<Peer>((done) =>
    server.once('connection', (socket) => {
      server.close()
      done(new Peer(socket))
    }),
  )
  return { port: (server.address() as AddressInfo).port, accepted }
}

interface Snapshot {
  /** By local and remote port. */
  rows: Map<string, { inode: string; isEstablished: boolean; hasUnread: boolean; hasKeepalive: boolean }>
  open: Set<string>
}

let next: Promise<Snapshot> | undefined

/** Taken after the call, and shared by all callers until then: hundreds of peers poll at once. */
function snapshot(): Promise<Snapshot> {
  next ??= new Promise((done) => setTimeout(done, 20)).then(() => {
    next = undefined
    const rows: Snapshot['rows'] = new Map()
    for (const line of readFileSync('/proc/self/net/tcp', 'latin1').trim().split('\n').slice(1)) {
      const [, local, remote, state, queues, timer, , , , inode] = line.trim().split(/\s+/)
      const second = (pair = '') => Number.parseInt(pair.split(':')[1]!, 16)
      rows.set(`${second(local)} ${second(remote)}`, {
        inode: inode!,
        isEstablished: state === '01',
        hasUnread: inode !== '0' && second(queues) > 0,
        hasKeepalive: inode !== '0' && timer!.startsWith('02'),
      })
    }
    return { rows, open: new Set(readdirSync('/proc/self/fd').map(targetOf)) }
  })
  return next
}

function targetOf(fd: string): string {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`)
  } catch {
    return ''
  }
}
