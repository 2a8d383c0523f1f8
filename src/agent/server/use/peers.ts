/**
 * Passes the reports that this server has received on to the others, so that each has the whole record. A server that
 * has restarted, or could not be reached, also gets what came from third ones, which may be gone by now.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { UseRecord } from '../../../core/use/record.ts'
import type { Host } from '../../../host/host.ts'
import type { UsePage } from '../../../model/cluster/use.ts'
import type { Pool } from '../../network/rpc/pool.ts'

const TIMEOUT_MS: Millis = 10_000
const NOTHING: UsePage = { Rows: [], Notes: [] }

export interface PeersDeps {
  host: Pick<Host, 'scheduler'>
  log: Log
  datacenter: string
  pool: Pick<Pool, 'call'>
  record: UseRecord
  /** The other servers that keep the record. */
  servers(): ServerInfo[]
  /** A secret that they accept. */
  token(): string
}

interface Peer {
  /** Of the process that has the changes up to `sentSeq`. */
  epoch: string
  sentSeq: number
  isCurrent: boolean
  sending?: Promise<void> | undefined
}

export class UsePeers {
  readonly #deps: PeersDeps
  /** By name. */
  #peers = new Map<string, Peer>()

  constructor(deps: PeersDeps) {
    this.#deps = deps
  }

  /** Never rejects. A slow server delays no other. */
  async push(): Promise<void> {
    const servers = this.#deps.servers()
    const known = this.#peers
    this.#peers = new Map(
      servers.map(({ name }) => [name, known.get(name) ?? { epoch: '', sentSeq: 0, isCurrent: false }]),
    )
    await Promise.all(servers.map((server) => this.#pushTo(server, this.#peers.get(server.name)!)))
  }

  async #pushTo(server: ServerInfo, peer: Peer): Promise<void> {
    if (server.failed) {
      peer.isCurrent = false
      return
    }
    peer.sending ??= this.#send(server, peer)
      .catch((error: unknown) => {
        if (peer.isCurrent)
          this.#deps.log.debug('failed to pass on the record of use', { server: server.name, error: messageOf(error) })
        peer.isCurrent = false
      })
      .finally(() => {
        peer.sending = undefined
      })
    await peer.sending
  }

  async #send({ address }: ServerInfo, peer: Peer): Promise<void> {
    const { host, datacenter, pool, record, token } = this.#deps
    /** A server ignores a page that is meant for its previous process. */
    async function isAccepted(page: UsePage): Promise<boolean> {
      const args = { Datacenter: datacenter, Token: token(), Epoch: peer.epoch, ...page }
      const { Epoch } = await pool.call(address, 'Callers.Merge', args, { timeoutMs: TIMEOUT_MS })
      if (Epoch === peer.epoch) return true
      Object.assign(peer, { epoch: Epoch, sentSeq: 0, isCurrent: false })
      return false
    }
    async function sendChanges(): Promise<boolean> {
      const { seq } = record
      const pages = await host.scheduler.run(record.changes(peer.sentSeq, peer.isCurrent), undefined, 'background')
      for (const page of pages) if (!(await isAccepted(page))) return false
      Object.assign(peer, { sentSeq: seq, isCurrent: true })
      return true
    }
    if (!peer.isCurrent) await isAccepted(NOTHING)
    if (!(await sendChanges())) await sendChanges()
  }
}
