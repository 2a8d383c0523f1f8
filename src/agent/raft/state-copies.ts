/**
 * Saves a server's state as a snapshot archive before an operator's act replaces all or much of it: a restore, a
 * rebuild, the replication from a new primary datacenter, or the deletion of all keys. Unlike the files of set-aside.ts,
 * these call for no alert.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index, Instant, Millis, WallMs } from '../../base/text/units.ts'
import type { Disk, Host } from '../../host/host.ts'
import { settledWithin } from '../../host/sleep.ts'
import { nextSetAsideNumber, setAsideName, setAsideNumbers } from '../../model/cluster/set-aside.ts'
import { archiveAppliedState, archiveWholeState, type WholeStateDeps } from './whole-state.ts'

type Occasion = 'rebuild' | 'restore' | 'replication' | 'key-replication' | 'wipe'

/** For each occasion. */
const NEWEST_KEPT = 5
/** These are kept too, so that any number of later attempts leaves the copies from before a recent mistake. */
const FIRST_KEPT = 3
const RECENT_MS: Millis = 30 * 86_400_000
/** A copy is of an immutable view, so after this time it is finished while the state is being replaced. */
const WAIT_MS_MAX: Millis = 30_000
/** The kinds of replicated data start at about the same time, and share a copy. */
const SHARED_MS: Millis = 60_000
/** Each copy that is being written retains a state in memory. */
const WRITING_MAX = 2
/** A copy must leave space for the server's own snapshots, and for its log to grow. */
const spaceNeeded = (stateBytes: number) => 3 * stateBytes + (16 << 20)

export interface StateCopiesDeps extends WholeStateDeps {
  host: WholeStateDeps['host'] & Pick<Host, 'wake' | 'log'>
  disk: Pick<Disk, 'writeArchive' | 'listFiles' | 'removeFile' | 'sizeOf' | 'usage'>
  config: { dataDir: string; dev: boolean; nodeName: string }
}

export class StateCopies {
  readonly #deps: StateCopiesDeps
  readonly #log: Log
  readonly #writing = new Set<Promise<unknown>>()
  /** A copy that is being written is not listed yet. */
  #lastNumber = 0
  #replication: { copy: Promise<unknown>; until: Instant } | undefined
  #keys: { file: Promise<string>; index: Index; restore: unknown; until: Instant } | undefined

  constructor(deps: StateCopiesDeps) {
    this.#deps = deps
    this.#log = deps.host.log.named('server').named('raft')
  }

  /** @throws if it fails: the state may have been the right one, and the server works without a rebuild */
  async beforeRebuild(): Promise<void> {
    if (this.#deps.config.dev) return
    const name = await this.#nextName('rebuild')
    await archiveWholeState(this.#deps, (archive) => this.#deps.disk.writeArchive(name, archive))
    await this.#saved('rebuild', name)
  }

  /**
   * Never rejects, since a restore may be the only way to recover.
   * @returns a sentence for the operator; undefined in dev mode, which has no disk
   */
  beforeRestore(): Promise<string | undefined> {
    return this.#saveIfPossible('restore')
  }

  /**
   * Never rejects, since revocations must still be replicated.
   * @param what the data that is about to be deleted or overwritten
   */
  async beforeReplication(what: string): Promise<void> {
    this.#log.warn('replacing local data with that of the primary datacenter', { what })
    const now = this.#deps.host.now()
    if (this.#replication === undefined || now >= this.#replication.until)
      this.#replication = { copy: this.#saveIfPossible('replication'), until: now + SHARED_MS }
    await this.#replication.copy
  }

  /**
   * Unlike other replicated data, keys can wait until their copy is saved.
   * @param changedAt the last change of the keys that are about to be replaced. Prefixes share a copy that has it
   * @param listed the paths that users are told of, which are kept
   * @returns the file's path; "" in dev mode, which has no disk
   */
  async beforeKeyReplication(changedAt: Index, listed: readonly string[]): Promise<string> {
    const { host, store, config } = this.#deps
    if (config.dev) return ''
    const last = this.#keys
    if (last && last.index >= changedAt && last.restore === store.lastRestore && host.now() < last.until)
      return last.file
    const file = this.#save('key-replication', listed)
    const own = { file, index: store.applied, restore: store.lastRestore, until: host.now() + SHARED_MS }
    this.#keys = own
    file.catch(() => {
      if (this.#keys === own) this.#keys = undefined
    })
    return file
  }

  /** Delays nothing: the state is captured at once, and written while the keys are deleted. */
  beforeWipe(): void {
    if (this.#writing.size < WRITING_MAX) void this.#saveIfPossible('wipe')
    else this.#log.warn('not saving the state before the wipe, since earlier copies are still being written')
  }

  async stop(): Promise<void> {
    await settledWithin(this.#deps.host, WAIT_MS_MAX, Promise.allSettled(this.#writing))
  }

  async #saveIfPossible(occasion: Occasion): Promise<string | undefined> {
    const { host, config } = this.#deps
    if (config.dev) return undefined
    let outcome = `is still being saved in ${config.dataDir}/${folderOf(occasion)}`
    const writing = this.#save(occasion).then(
      (file) => {
        outcome = `is saved as ${file}`
      },
      (error: unknown) => {
        outcome = `could not be saved (${messageOf(error)})`
        this.#log.error(`failed to save the state before the ${occasion}, which goes on`, { error: messageOf(error) })
      },
    )
    await settledWithin(host, WAIT_MS_MAX, writing)
    return `The previous state ${outcome} on server ${config.nodeName}`
  }

  /** Captures the state at once, before any wait for the disk. @returns the file's path */
  async #save(occasion: Occasion, kept: readonly string[] = []): Promise<string> {
    const { disk, config } = this.#deps
    let name = ''
    const writing = archiveAppliedState(this.#deps, async (archive, stateBytes) => {
      const free = (await disk.usage?.())?.AvailableBytes ?? Number.POSITIVE_INFINITY
      if (free < spaceNeeded(stateBytes)) throw new Error('the disk is nearly full')
      name = await this.#nextName(occasion)
      await disk.writeArchive(name, archive)
      await this.#saved(occasion, name, kept)
    })
    this.#writing.add(writing)
    await writing.finally(() => this.#writing.delete(writing))
    return `${config.dataDir}/${name}`
  }

  async #nextName(occasion: Occasion): Promise<string> {
    const stored = await this.#list(occasion)
    this.#lastNumber = nextSetAsideNumber(
      this.#deps.host.date(),
      [...stored, this.#lastNumber].sort((a, b) => a - b),
    )
    return pathOf(occasion, this.#lastNumber)
  }

  async #saved(occasion: Occasion, name: string, kept: readonly string[] = []): Promise<void> {
    const { host, disk, config } = this.#deps
    this.#log.warn(`saved the state before the ${occasion}`, { file: `${config.dataDir}/${name}` })
    // A file may have been removed since it was listed.
    const measure = async (time: WallMs) => ({ time, bytes: await disk.sizeOf(pathOf(occasion, time)).catch(() => 0) })
    const surplus = surplusCopies(await Promise.all((await this.#list(occasion)).map(measure)), host.date())
    const paths = surplus.map((number) => pathOf(occasion, number))
    // The next copy tries again.
    await Promise.allSettled(paths.map((path) => kept.some((each) => each.endsWith(path)) || disk.removeFile(path)))
  }

  async #list(occasion: Occasion): Promise<number[]> {
    return setAsideNumbers(await this.#deps.disk.listFiles(folderOf(occasion)))
  }
}

/**
 * The copies to remove. The first of the recent ones stay, and the newest ones. So does the largest between them, if it
 * is larger than the newest: a script that repeats its mistake saves little after the first time.
 * @param copies the oldest first
 */
export function surplusCopies(copies: readonly { time: WallMs; bytes: number }[], now: WallMs): WallMs[] {
  const older = copies.slice(0, -NEWEST_KEPT)
  const recent = older.filter(({ time }) => now - time < RECENT_MS)
  const candidates = [...copies.slice(-NEWEST_KEPT), ...recent.slice(FIRST_KEPT)]
  const [largest] = candidates.sort((a, b) => b.bytes - a.bytes)
  const kept = [...recent.slice(0, FIRST_KEPT), largest]
  return older.filter((copy) => !kept.includes(copy)).map(({ time }) => time)
}

const folderOf = (occasion: Occasion) => `before-${occasion}`
const pathOf = (occasion: Occasion, number: number) => `${folderOf(occasion)}/${setAsideName(number)}`
