/**
 * Passes the reports that this server has received on to the others, so that each has the whole record. A server that
 * has restarted, or could not be reached, also gets what came from third ones, which may be gone by now.
 */

import type { Log } from '../../../base/logging/log.ts'
import { secretsEqual } from '../../../base/logging/secrets.ts'
import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { messagesOf } from '../../../core/use/messages.ts'
import type { UseRecord } from '../../../core/use/record.ts'
import type { Host } from '../../../host/host.ts'
import type { UseMergeRequest, UsePage } from '../../../model/cluster/use.ts'
import { refused } from '../../../model/errors.ts'
import type { Pool } from '../../network/rpc/pool.ts'

const TIMEOUT_MS: Millis = 10_000
const NOTHING: UsePage = { Rows: [], Notes: [] }

export interface PeersDeps {
  host: Pick<Host, 'scheduler' | 'random'>
  log: Log
  datacenter: string
  nodeName: string
  pool: Pick<Pool, 'call'>
  record: UseRecord
  /** The other servers that keep the record. */
  servers(): ServerInfo[]
  addPage(page: UsePage): Promise<void>
}

interface Peer {
  /** Of the process that has the changes up to `sentSeq`. */
  epoch: string
  sentSeq: number
  isCurrent: boolean
  /** The secret that it has confirmed as its own. */
  secret?: string
  sending?: Promise<void> | undefined
}

export class UsePeers {
  readonly #deps: PeersDeps
  /** By name. */
  readonly #peers = new Map<string, Peer>()
  #ids: { epoch: string; secret: string } | undefined

  constructor(deps: PeersDeps) {
    this.#deps = deps
  }

  /** Drawn on first use, since a single server needs none. */
  get #own(): { epoch: string; secret: string } {
    this.#ids ??= { epoch: uuid(this.#deps.host.random), secret: uuid(this.#deps.host.random) }
    return this.#ids
  }

  isOwnSecret(secret: string): boolean {
    return secretsEqual(this.#own.secret, secret)
  }

  /** No token tells a server from other callers, so the sender must confirm its secret at its gossip address. */
  async receive({ From, Secret, Epoch, Rows, Notes }: UseMergeRequest): Promise<{ Epoch: string }> {
    const { datacenter: Datacenter, pool, servers, addPage } = this.#deps
    const known = this.#peers.get(From)?.secret
    if (known === undefined || !secretsEqual(known, Secret)) {
      const address = servers().find(({ name }) => name === From)?.address
      if (!address || !(await pool.call(address, 'Callers.Confirm', { Datacenter, Secret }, { timeoutMs: TIMEOUT_MS })))
        throw refused('only the servers of this datacenter pass on the record of use')
      this.#peerOf(From).secret = Secret
    }
    if (Epoch === this.#own.epoch) await addPage({ Rows, Notes })
    return { Epoch: this.#own.epoch }
  }

  #peerOf(name: string): Peer {
    return this.#peers.getOrInsert(name, { epoch: '', sentSeq: 0, isCurrent: false })
  }

  /** Never rejects. A slow server delays no other. */
  async push(): Promise<void> {
    const servers = this.#deps.servers()
    for (const name of this.#peers.keys()) if (!servers.some((each) => each.name === name)) this.#peers.delete(name)
    await Promise.all(servers.map((server) => this.#pushTo(server, this.#peerOf(server.name))))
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
    const { host, datacenter, nodeName, pool, record } = this.#deps
    const sender = { Datacenter: datacenter, From: nodeName, Secret: this.#own.secret }
    /** A server ignores a page that is meant for its previous process. */
    async function isAccepted(page: UsePage): Promise<boolean> {
      const args = { ...sender, Epoch: peer.epoch, ...page }
      const { Epoch } = await pool.call(address, 'Callers.Merge', args, { timeoutMs: TIMEOUT_MS })
      if (Epoch === peer.epoch) return true
      Object.assign(peer, { epoch: Epoch, sentSeq: 0, isCurrent: false })
      return false
    }
    async function sendChanges(): Promise<boolean> {
      const { seq } = record
      const pages = await host.scheduler.run(record.changes(peer.sentSeq, peer.isCurrent), undefined, 'background')
      for (const message of pages.values().flatMap(messagesOf)) if (!(await isAccepted(message))) return false
      Object.assign(peer, { sentSeq: seq, isCurrent: true })
      return true
    }
    if (!peer.isCurrent) await isAccepted(NOTHING)
    if (!(await sendChanges())) await sendChanges()
  }
}
