/**
 * Periodically sends this agent's network coordinate to the servers. The interval is at least 15 s and grows with the
 * cluster, to bound the total update rate. Source: Consul's agent/agent.go (sendCoordinate), lib/cluster.go.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { Coordinate } from '../../../model/catalog/coordinate.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'

/** Consul's `sync_coordinate_interval_min` and `sync_coordinate_rate_target`, which are not configurable. */
const INTERVAL_MS: Millis = 15_000
const UPDATES_PER_SECOND = 64
/** First protocol version that supports coordinates. */
const PROTOCOL = 3

export interface CoordinatesDeps {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  datacenter: string
  nodeName: string
  /** The servers of the LAN pool. */
  servers(): readonly SerfMember[]
  /** The number of its members that are up. */
  clusterSize(): number
  /** This node's LAN coordinate. */
  coordinate(): Coordinate
  /** The agent token. */
  token(): string
  /** Returns a token's accessor ID, for the log. */
  accessor(token: string): Promise<string>
  call: Caller['call']
  log: Log
}

/** @returns a function that stops the updates */
export function sendCoordinates(deps: CoordinatesDeps): () => void {
  const { host, datacenter, nodeName, servers, clusterSize, coordinate, token, accessor, call, log } = deps
  let stopped = false
  let timer: Cancel | undefined

  function schedule(): void {
    if (stopped) return
    const waitMs = updateIntervalMs(clusterSize())
    timer = host.wake(host.now() + waitMs * (1 + host.random.float()), () => void send().finally(schedule))
  }

  async function send(): Promise<void> {
    if (!serversSupportCoordinates(servers())) {
      log.debug('Skipping coordinate updates until servers are upgraded')
      return
    }
    const Token = token()
    try {
      const update = { Datacenter: datacenter, Node: nodeName, Segment: '', Coord: coordinate(), Token }
      await call('Coordinate.Update', update)
    } catch (error) {
      if (stopped) return
      if (error instanceof ConsulError && error.code === 'permission-denied') {
        log.warn('Coordinate update blocked by ACLs', { accessorID: await accessor(Token), error: error.message })
      } else log.error('Coordinate update error', { error: messageOf(error) })
    }
  }

  schedule()
  return () => {
    stopped = true
    timer?.()
  }
}

/** The interval that keeps the cluster's total update rate within the target. */
export function updateIntervalMs(nodes: number): Millis {
  return Math.max(INTERVAL_MS, (nodes * 1000) / UPDATES_PER_SECOND)
}

function serversSupportCoordinates(servers: readonly SerfMember[]): boolean {
  return (
    servers.length > 0 &&
    servers.every(({ tags }) => Number(tags.vsn_min) <= PROTOCOL && PROTOCOL <= Number(tags.vsn_max))
  )
}
