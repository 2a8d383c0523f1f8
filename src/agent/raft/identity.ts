/** A server's cluster ID. It is stored beside the log, sent with each Raft request, and compared on each. */
import { type Disposables, stop } from '../../base/disposables.ts'
import type { RaftRequest } from '../../core/raft/messages.ts'
import type { RaftStatus } from '../../core/raft/raft.ts'
import { IdentityFile } from '../../host/disk/identity-file.ts'
import type { Disk, Host } from '../../host/host.ts'
import { NO_ID, parseId, parseIdentity } from '../../model/cluster/identity.ts'

const FILE = 'raft/identity.json'

type Status = Pick<RaftStatus, 'lastIndex' | 'leader'>

export async function openIdentity(
  { host, disk, disposables }: { host: Host; disk: Disk; disposables: Disposables },
  status: () => Status,
): Promise<RaftIdentity> {
  const file = disposables.adopt(new IdentityFile(host, disk, FILE), stop)
  const { ClusterID } = await file.read(parseIdentity)
  // The ID names the log, and must not pass to the one that replaces it.
  const isOrphaned = ClusterID !== '' && status().lastIndex === 0
  if (isOrphaned) await disk.removeFile(FILE)
  return new RaftIdentity(isOrphaned ? '' : ClusterID, file, status)
}

export class RaftIdentity {
  #clusterId: string
  readonly #file: Pick<IdentityFile, 'write'>
  readonly #status: () => Status
  /** Whether the last request of a leader that was admitted had this cluster's ID. */
  leaderSendsId = false
  /** Whether a server at this address cannot be of this cluster (strangers.ts). */
  isStranger: (address: string) => boolean = () => false
  onKept: () => void = () => {}
  onRefused: (clusterId: string, sender: string) => void = () => {}

  constructor(clusterId: string, file: Pick<IdentityFile, 'write'>, status: () => Status) {
    this.#clusterId = clusterId
    this.#file = file
    this.#status = status
  }

  /** "" until this server has learned it. It never changes afterwards. */
  get clusterId(): string {
    return this.#clusterId
  }

  /** @param clusterId must have been committed, unless this server alone has begun the log */
  keep(clusterId: string): void {
    if (this.#clusterId !== '' || clusterId === '') return
    this.#clusterId = clusterId
    this.#file.write({ ClusterID: clusterId })
    this.onKept()
  }

  /** Whether a peer's request may reach the Raft core. A server without an ID learns it from its leader here. */
  admits(request: { body: RaftRequest; clusterId?: string }): boolean {
    if (!this.#compare(request)) return false
    if ('leader' in request.body) this.leaderSendsId = request.clusterId === this.#clusterId && this.#clusterId !== ''
    return true
  }

  #compare({ body, clusterId }: { body: RaftRequest; clusterId?: string }): boolean {
    if (clusterId === this.#clusterId) return true
    if (clusterId === undefined || parseId(clusterId) === '') {
      const isIntruder = this.#clusterId !== '' && senderOf(body) !== '' && this.isStranger(senderOf(body))
      if (isIntruder) this.onRefused(NO_ID, senderOf(body))
      return !isIntruder
    }
    if (this.#clusterId !== '') {
      this.onRefused(clusterId, senderOf(body))
      return false
    }
    if ('leader' in body && body.leader !== '') {
      const { lastIndex, leader } = this.#status()
      // The leader has a Raft ID here only if it is in this server's Raft configuration.
      const isOwnLeader = leader?.address === body.leader && leader.id !== ''
      if (lastIndex === 0 || isOwnLeader) this.keep(clusterId)
    }
    return true
  }
}

function senderOf(body: RaftRequest): string {
  if ('leader' in body) return body.leader
  return 'candidate' in body ? body.candidate : ''
}
