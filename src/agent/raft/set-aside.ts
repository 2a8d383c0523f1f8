/**
 * Saves a server's state as a snapshot archive before a leader's conflicting entries or snapshot overwrite it
 * (docs/internals/raft.md#conflicting-histories). Until the file is durable, the server accepts neither.
 */

import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Millis, ServerId, Term } from '../../base/text/units.ts'
import type { Conflict, SnapshotMeta } from '../../core/raft/messages.ts'
import type { RaftStatus } from '../../core/raft/raft.ts'
import { recordedIdentity } from '../../core/store/identity.ts'
import type { Cancel, Disk, Host } from '../../host/host.ts'
import {
  nextSetAsideNumber,
  SET_ASIDE_FAILED,
  SET_ASIDE_FOLDER,
  SET_ASIDE_REMEDY,
  setAsideName,
  setAsideNumbers,
} from '../../model/cluster/set-aside.ts'
import type { RaftIdentity } from './identity.ts'
import type { Restore } from './install.ts'
import { archiveWholeState, type WholeStateDeps } from './whole-state.ts'

/** The oldest files are never removed, since later ones hold what the first conflict has left. The newest stays too. */
const OLDEST_KEPT = 3
const RETRY_MS: Millis = 10_000
/** While there are files, the gauge follows their removal by an operator. */
const RECOUNT_MS: Millis = 60_000

export interface SetAsideDeps extends WholeStateDeps {
  host: WholeStateDeps['host'] & Pick<Host, 'wake' | 'metrics' | 'log'>
  disk: Pick<Disk, 'writeArchive' | 'listFiles' | 'removeFile'>
  config: { dataDir: string; dev: boolean }
  id: ServerId
  identity: Pick<RaftIdentity, 'clusterId' | 'leaderSendsId'>
  /** The IDs of the servers that gossip has seen at this address. */
  idsAt(address: string): ServerId[]
}

export class SetAside {
  readonly #deps: SetAsideDeps
  readonly #log: Log
  /** A server that had a log but no cluster ID may have learned its ID from the leader in question. */
  readonly #trustsClusterId: boolean
  /** The last term in which a conflict was found. */
  #conflictTerm: Term | undefined
  #saved: Pick<RaftStatus, 'term' | 'lastIndex' | 'lastTerm'> | undefined
  #saving: Promise<void> | undefined
  #retryAt: Instant = Number.NEGATIVE_INFINITY
  #count = 0
  #cancelRecount: Cancel | undefined
  #stopped = false

  constructor(deps: SetAsideDeps) {
    this.#deps = deps
    this.#log = deps.host.log.named('server').named('raft')
    this.#trustsClusterId = deps.identity.clusterId !== '' || this.#status().lastIndex === 0
    deps.host.metrics.gauge('raft.set_aside.files', () => this.#count)
    void this.#recount()
  }

  /** If it returns false, the state is being saved, and the leader will send its entries again. */
  mayOverwrite(conflict: Conflict): boolean {
    if (!this.#mustSave(conflict === 'certain' || this.#isLeaderForeign())) return true
    // The core is in the middle of a step.
    this.#deps.host.soon(() => void this.#save())
    return false
  }

  /**
   * Call before a leader's snapshot is stored.
   * @param dataId that of the snapshot's state
   * @throws if the state must be kept, because it could not be saved
   */
  async beforeInstall({ meta, alone, conflicts }: Omit<Restore, 'kind' | 'id'>, dataId: string): Promise<void> {
    if (!this.#mustSave(alone || conflicts === true || this.#isSnapshotForeign(meta, dataId))) return
    await this.#save()
    if (this.#mustSave(true)) throw new Error('it conflicts with the local state, which has not been set aside')
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#cancelRecount?.()
    await this.#saving
  }

  #status(): RaftStatus {
    return this.#deps.raft.status(this.#deps.host.now())
  }

  #mustSave(hasConflict: boolean): boolean {
    // Dev mode has no disk to save to.
    if (this.#deps.config.dev) return false
    const { term, lastIndex, lastTerm } = this.#status()
    // The first entry is only a list of servers.
    if (hasConflict && lastIndex > 1) this.#conflictTerm = term
    const saved = this.#saved
    if (saved?.lastIndex === lastIndex && saved.lastTerm === lastTerm) saved.term = term
    // Whatever has changed since it was saved in this term has come from this leader.
    return this.#conflictTerm === term && saved?.term !== term
  }

  #isLeaderOurs(): boolean {
    return this.#trustsClusterId && this.#deps.identity.leaderSendsId
  }

  #lacksOurId(): boolean {
    const { clusterId, leaderSendsId } = this.#deps.identity
    return clusterId !== '' && !leaderSendsId
  }

  #isLeaderForeign(): boolean {
    if (this.#isLeaderOurs()) return false
    const { leader, configuration } = this.#status()
    const ids = this.#deps.idsAt(leader?.address ?? '')
    const isPeer = configuration.servers.some(({ id }) => (ids.length > 0 ? ids.includes(id) : id === leader?.id))
    return !isPeer || this.#lacksOurId()
  }

  #isSnapshotForeign({ configuration: theirs, term }: SnapshotMeta, dataId: string): boolean {
    if (this.#isLeaderOurs()) return false
    const { configuration, lastIndex, lastTerm } = this.#status()
    const others = configuration.servers.filter(({ id }) => id !== this.#deps.id)
    if (!others.some(({ id }) => theirs.servers.some((server) => server.id === id))) return true
    const ownId = this.#deps.store.read(recordedIdentity).DataID
    // After a restart, the record may still be in the log.
    if (ownId === '') return this.#deps.store.applied < lastIndex && term !== lastTerm && this.#lacksOurId()
    // A restore changes the data ID too, but in a term of which we have entries.
    return ownId !== dataId && term !== lastTerm
  }

  /** Never rejects. */
  async #save(): Promise<void> {
    const { host } = this.#deps
    if (this.#stopped || host.now() < this.#retryAt || !this.#mustSave(false)) return
    this.#saving ??= this.#write()
      .catch((error: unknown) => {
        this.#retryAt = host.now() + RETRY_MS
        host.metrics.counter('raft.set_aside.failed').add(1)
        const remedy = 'This server does not follow the leader meanwhile. Free disk space, and it tries again'
        this.#log.error(SET_ASIDE_FAILED, { error: messageOf(error), remedy })
      })
      .finally(() => {
        this.#saving = undefined
      })
    await this.#saving
  }

  async #write(): Promise<void> {
    const { host, disk, config } = this.#deps
    const earlier = await this.#list()
    const name = pathOf(nextSetAsideNumber(host.date(), earlier))
    const { term, lastIndex, lastTerm, leader } = this.#status()
    const skipped = await archiveWholeState(this.#deps, (archive) => disk.writeArchive(name, archive))
    this.#saved = { term, lastIndex, lastTerm }
    this.#log.error("set aside a state that conflicts with the leader's", {
      file: `${config.dataDir}/${name}`,
      index: lastIndex,
      leader: leader?.address ?? '',
      ...(skipped > 0 && { skipped_entries: skipped }),
      remedy: SET_ASIDE_REMEDY,
    })
    // The next conflict tries again.
    await Promise.allSettled(earlier.slice(OLDEST_KEPT).map((number) => disk.removeFile(pathOf(number))))
    await this.#recount()
  }

  async #list(): Promise<number[]> {
    return setAsideNumbers(await this.#deps.disk.listFiles(SET_ASIDE_FOLDER))
  }

  async #recount(): Promise<void> {
    const { host } = this.#deps
    this.#count = await this.#list().then(
      ({ length }) => length,
      () => this.#count,
    )
    this.#cancelRecount?.()
    if (this.#count > 0 && !this.#stopped)
      this.#cancelRecount = host.wake(host.now() + RECOUNT_MS, () => void this.#recount())
  }
}

const pathOf = (number: number) => `${SET_ASIDE_FOLDER}/${setAsideName(number)}`
