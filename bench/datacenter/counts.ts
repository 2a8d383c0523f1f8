/**
 * What the simulated agents have asked of the real ones. Unlike CPU time, these counts do not depend on the machine, and
 * tell a storm's own work from what goes on anyway.
 */

/** The work of subscriptions. Every attempt counts, but a dial only if the server's host has accepted it. */
export const OWN_COUNTS = {
  streamDials: 'TLS dials',
  failedStreamDials: 'failed',
  subscriptions: 'subscriptions',
  fallbackReads: 'blocking queries',
  instances: 'instances',
  streamBytes: 'bytes',
} as const

export const BACKGROUND_COUNTS = {
  rpcDials: 'TLS dials',
  failedRpcDials: 'failed',
  antiEntropyCalls: 'anti-entropy',
  coordinateCalls: 'coordinates',
  renewals: 'renewals',
  probes: 'probes, pings',
  gossipPackets: 'gossip packets',
  gossipStreams: 'gossip streams',
} as const

const OTHER_COUNTS = [
  // An agent's connection for RPCs, and that for streams, if it has dialed for it in this scenario.
  'neededConnections',
  // The views that have asked a server for their instances in this scenario.
  'neededViews',
  'slowHandshakes',
  'lostSessions',
  'lostLeases',
] as const

/** A handshake that ends later than this after its dial is slow. */
export const SLOW_HANDSHAKE_MS = 15_000

export type Count = keyof typeof OWN_COUNTS | keyof typeof BACKGROUND_COUNTS | (typeof OTHER_COUNTS)[number]
export type Counts = Record<Count, number>

const NAMES = [...Object.keys({ ...OWN_COUNTS, ...BACKGROUND_COUNTS }), ...OTHER_COUNTS] as Count[]

export function countsOf(count: (name: Count) => number): Counts {
  return Object.fromEntries(NAMES.map((name) => [name, count(name)])) as Counts
}

/** Of this generator process, since its start. */
export const counted = countsOf(() => 0)

let needed = new WeakSet<object>()

/** Counts each connection or view once per scenario. */
export function countNeed(name: 'neededConnections' | 'neededViews', what: object): void {
  if (!needed.has(what)) counted[name] += 1
  needed.add(what)
}

export function beginScenario(): void {
  needed = new WeakSet()
}

export function countCall(method: string): void {
  if (method.startsWith('Status.')) counted.probes += 1
  else if (method === 'Coordinate.Update') counted.coordinateCalls += 1
  else if (/^(Session|Agentless)\./.test(method)) counted.renewals += 1
  else if (method === 'Health.ServiceNodes') counted.fallbackReads += 1
  else if (method !== 'ACL.WatchChanges') counted.antiEntropyCalls += 1
}

/** Counts the dials for one of an agent's two connections. */
export class DialCounter {
  readonly #dials: Count
  readonly #failed: Count

  constructor(purpose: 'rpc' | 'stream') {
    this.#dials = `${purpose}Dials`
    this.#failed = purpose === 'rpc' ? 'failedRpcDials' : 'failedStreamDials'
  }

  /** @returns a function to call when the handshake has ended */
  onConnected(): (isSecured: boolean) => void {
    const connectedAt = performance.now()
    counted[this.#dials] += 1
    countNeed('neededConnections', this)
    return (isSecured) => {
      if (!isSecured) counted[this.#failed] += 1
      else if (performance.now() - connectedAt > SLOW_HANDSHAKE_MS) counted.slowHandshakes += 1
    }
  }
}
