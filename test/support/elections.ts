/**
 * Elections on request. Clusters in tests have the default Raft timing, whose leader lease of 2.5 s outlasts the stalls
 * of a busy machine. Their first election would take 5 to 10 s, so the harnesses start it with Raft's TimeoutNow.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { encodeRequest } from '../../src/wire/raft/requests.ts'

/**
 * Only for tests about elections, which cause many and tolerate one at any time: the lease is 500 ms. Also for a Consul
 * server that stays alone, which has no lease to lose and waits for an election timeout at each start.
 */
export const SHORT_TIMEOUTS = { performance: { raft_multiplier: 1 } }

/** The term of a cluster that has had no election. Proconsul ignores a TimeoutNow from an earlier term than its own. */
export const BOOTSTRAP_TERM = 1

/** The first byte of a connection to the server port. */
const PROTOCOL = { raft: 1, tls: 3 }
const RESPONSE_MS = 10_000
const BOOTSTRAP_MS = 60_000
const POLL_MS = 100

interface TlsFiles {
  ca_file?: string
  cert_file?: string
  key_file?: string
}

export interface RaftEndpoint {
  host: string
  port: number
  /** The server's configuration. If it has a certificate for RPC, the connection uses TLS with that certificate. */
  settings?: object | undefined
}

/** Makes a server campaign at once, as the target of a leadership transfer does. Consul ignores the term. */
export async function sendTimeoutNow({ host, port, settings = {} }: RaftEndpoint, term: number | null = null) {
  const { tls, ...legacy } = settings as TlsFiles & { tls?: { defaults?: TlsFiles; internal_rpc?: TlsFiles } }
  const { ca_file, cert_file, key_file } = { ...legacy, ...tls?.defaults, ...tls?.internal_rpc }
  const signal = AbortSignal.timeout(RESPONSE_MS)
  let socket: Socket = connect(port, host)
  try {
    await once(socket, 'connect', { signal })
    if (ca_file && cert_file && key_file) {
      await new Promise((written) => socket.write(Uint8Array.of(PROTOCOL.tls), written))
      const [ca, cert, key] = [ca_file, cert_file, key_file].map((path) => readFileSync(path))
      socket = connectTls({ socket, ca, cert, key, checkServerIdentity: () => undefined })
    }
    socket.write(Buffer.concat([Uint8Array.of(PROTOCOL.raft), encodeRequest({ type: 'timeout-now', term })]))
    // Also emitted at the close by a server that drops its connections when its role changes.
    await once(socket, 'readable', { signal })
  } finally {
    socket.destroy()
  }
}

export interface NewServer extends RaftEndpoint {
  isRunning(): boolean
  /** Sends a GET request to its HTTP API. */
  get(path: string): Promise<{ body: string }>
}

/**
 * @returns a function to call for each new server. The first of a cluster to have bootstrapped campaigns, and no other,
 * which would split the vote. It never rejects: after a failure, the election timeout does the same.
 */
export function firstElections(): (server: NewServer) => Promise<void> {
  const seen = new Set<string>()
  return async (server) => {
    const status = async (name: string) => JSON.parse((await server.get(`/v1/status/${name}`)).body)
    for (const end = Date.now() + BOOTSTRAP_MS; server.isRunning() && Date.now() < end;) {
      await sleep(POLL_MS, undefined, { ref: false })
      const peers: string[] | null = await status('peers').catch(() => null)
      if (!peers?.length) continue
      const isKnown = peers.length > 1 && peers.some((peer) => seen.has(peer))
      for (const peer of peers) seen.add(peer)
      if (isKnown) return
      if ((await status('leader').catch(() => {})) === '') await sendTimeoutNow(server, BOOTSTRAP_TERM).catch(() => {})
      return
    }
  }
}
