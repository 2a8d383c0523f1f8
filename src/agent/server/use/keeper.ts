/** Keeps a server's record of use: takes in reports, saves it, and passes it on (docs/internals/use.md). */
import { ignoreError } from '../../../base/ignore-error.ts'
import type { Log } from '../../../base/logging/log.ts'
import { withoutSecretIds } from '../../../base/logging/secrets.ts'
import { messageOf } from '../../../base/message-of.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { tokenByAccessor } from '../../../core/store/acl/acl.ts'
import { tokenBySecret } from '../../../core/store/acl/acl-reads.ts'
import type { Store } from '../../../core/store/store.ts'
import { recordingNote } from '../../../core/use/coverage.ts'
import { groupOf } from '../../../core/use/groups.ts'
import { UseRecord } from '../../../core/use/record.ts'
import { pageOf } from '../../../core/use/reports.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import type { UseNote, UsePage, UseReport } from '../../../model/cluster/use.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import { isDownPolicy, type ResolveToken } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { UseFiles } from './files.ts'

/** The pages that wait to be merged. Beyond that, their senders keep them for their next attempt. */
const WAITING_MAX = 64
/** The secrets of a report about which the primary datacenter is asked. Made-up ones must not flood it. */
const LOOKUPS_MAX = 256
const LOOKUP_WAIT_MS: Millis = 5000
const SAVE_INTERVAL_MS: Millis = 60_000
/** A large record that changes throughout is saved less often. */
const SAVE_MS_PER_FILE: Millis = 2000
const EXPIRY_INTERVAL_MS: Millis = 3_600_000
const DISK_WAIT_MS: Millis = 5000

export interface KeeperDeps {
  config: Pick<RuntimeConfig, 'acl'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler' | 'log'>
  disk: Disk
  store: Store
  resolveToken: ResolveToken
  /** False in a secondary datacenter without token replication. */
  storesTokens(): boolean
  log: Log
}

export class UseKeeper {
  readonly record: UseRecord
  readonly #deps: KeeperDeps
  readonly #files: UseFiles
  readonly #stopping = new AbortController()
  #merging: Promise<unknown> = Promise.resolve()
  #waiting = 0
  #isLoaded = false
  /** The load or save that is running. */
  #onDisk: Promise<void> | undefined
  #hasDiskFailed = false
  #saveAt: Instant
  #expireAt: Instant = 0
  #recording: UseNote | undefined

  constructor(deps: KeeperDeps) {
    const { host, disk, store, log, storesTokens } = deps
    this.#deps = deps
    this.record = new UseRecord((accessor) => {
      const token = store.read((txn) => tokenByAccessor(txn, accessor))
      return token === undefined && storesTokens() ? undefined : groupOf(token)
    })
    const merge = (page: UsePage) => this.#inTurn(this.record.merge(page, false))
    this.#files = new UseFiles({ host, disk: disk.unqueued ?? disk, log, record: this.record, merge })
    this.#saveAt = host.now() + SAVE_INTERVAL_MS
    this.tick()
  }

  /** @throws ConsulError if the files have not been read in time */
  async whenLoaded(): Promise<void> {
    if (!this.#isLoaded && this.#onDisk !== undefined) await settledWithin(this.#deps.host, DISK_WAIT_MS, this.#onDisk)
    if (!this.#isLoaded) throw refused('this server has not read its record of use yet; try again, or see its log')
  }

  /** Call regularly. */
  tick(): void {
    const { host } = this.#deps
    const now = Math.floor(host.date())
    this.#recording = recordingNote(now, this.#recording)
    this.record.note(this.#recording)
    if (!this.#isLoaded || host.now() >= this.#saveAt) void this.#loadOrSave()
    if (!this.#isLoaded || host.now() < this.#expireAt) return
    this.#expireAt = host.now() + EXPIRY_INTERVAL_MS
    void this.#inTurn(this.record.expire(now))
  }

  async addReport(report: UseReport): Promise<void> {
    const { host, store } = this.#deps
    await this.#bounded(async () => {
      const { tokens, isComplete } = await this.#tokensOf(report)
      const isToken = (id: string) => store.read((txn) => tokenBySecret(txn, id)) !== undefined || tokens.has(id)
      // Names of services are stored in lower case.
      const isSecret = (id: string) => isToken(id) || isToken(id.toLowerCase())
      const redact = (text: string) => withoutSecretIds(host.log.secrets.redact(text), isSecret)
      const context = { now: Math.floor(host.date()), tokens, redact }
      const page = await host.scheduler.run(
        pageOf({ ...report, HasDropped: report.HasDropped || !isComplete }, context),
      )
      await this.#inTurn(this.record.merge(page, true))
    })
  }

  /** Adds a page from another server. */
  addPage(page: UsePage): Promise<void> {
    return this.#bounded(() => this.#inTurn(this.record.merge(page, false)))
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    const last = async () => {
      await this.#onDisk
      if (this.#isLoaded) await this.#loadOrSave()
    }
    await settledWithin(this.#deps.host, DISK_WAIT_MS, last())
  }

  async #bounded(work: () => Promise<void>): Promise<void> {
    if (this.#waiting >= WAITING_MAX) throw new ConsulError('retry-later')
    this.#waiting++
    try {
      await work()
    } finally {
      this.#waiting--
    }
  }

  #inTurn(work: Slices<void>): Promise<void> {
    const run = () => this.#deps.host.scheduler.run(work)
    const done = this.#merging.then(run, run)
    this.#merging = done
    return done
  }

  /** Never rejects. */
  #loadOrSave(): Promise<void> {
    const { host, log } = this.#deps
    const work = async () => {
      if (this.#isLoaded) {
        this.#saveAt = host.now() + SAVE_INTERVAL_MS
        this.#saveAt = Math.max(this.#saveAt, host.now() + SAVE_MS_PER_FILE * (await this.#files.save()))
      } else await this.#files.load(this.#stopping.signal)
      this.#isLoaded = true
      this.#hasDiskFailed = false
    }
    this.#onDisk ??= work()
      .catch((error: unknown) => {
        const message = `failed to ${this.#isLoaded ? 'store' : 'read'} the record of use; retrying`
        if (!this.#hasDiskFailed && !this.#stopping.signal.aborted) log.warn(message, { error: messageOf(error) })
        this.#hasDiskFailed = true
      })
      .finally(() => {
        this.#onDisk = undefined
      })
    return this.#onDisk
  }

  /** @throws if a secret cannot be resolved now, so that the agent keeps its report */
  async #tokensOf({ Uses }: UseReport): Promise<{ tokens: Map<string, Authorizer>; isComplete: boolean }> {
    const { config, host, store, resolveToken, storesTokens } = this.#deps
    const tokens = new Map<string, Authorizer>()
    const lookups: Promise<void>[] = []
    let remote = 0
    async function resolve(secret: string): Promise<void> {
      try {
        const resolved = await resolveToken(secret)
        if (isDownPolicy(resolved)) throw new ConsulError('retry-later')
        if (resolved.token !== undefined || !isAuthenticated(secret) || !config.acl.enabled)
          tokens.set(secret, resolved.authorizer)
      } catch (error) {
        if (!(error instanceof ConsulError && (error.code === 'acl-not-found' || error.code === 'refused'))) throw error
      }
    }
    function* resolveAll(): Slices<void> {
      const slice = new SliceCounter()
      for (const secret of new Set(Uses.map(({ Secret }) => Secret))) {
        const needsState = config.acl.enabled && isAuthenticated(secret)
        if (needsState && storesTokens() && store.read((txn) => tokenBySecret(txn, secret)) === undefined) continue
        if (resolveToken.lookupTurns?.(secret) !== undefined && ++remote > LOOKUPS_MAX) continue
        const lookup = resolve(secret)
        lookup.catch(ignoreError('it is thrown below, once all lookups have begun'))
        lookups.push(lookup)
        if (slice.full(64)) yield
      }
    }
    await host.scheduler.run(resolveAll())
    const all = Promise.all(lookups)
    if (!(await settledWithin(host, LOOKUP_WAIT_MS, all))) throw new ConsulError('retry-later')
    await all
    return { tokens, isComplete: remote <= LOOKUPS_MAX }
  }
}
