/**
 * Keeps the last known answers in the data directory. The file is encoded in time slices and written in the background,
 * after a change and at a bounded rate. No failure of it reaches a lookup, and none delays the start or the shutdown
 * for long.
 */

import { ANSWER_FILE_BYTES_MAX } from '../../../base/limits/table.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { drain, SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Cancel, Disk, Host } from '../../../host/host.ts'
import { every, settledWithin } from '../../../host/sleep.ts'
import { mayHaveAnswer, type Result } from '../table/methods.ts'
import type { Answer } from './answers.ts'
import { decodeFile, decodeResult, encodeFile, encodeResult, type Saved, type SavedAnswer } from './file-format.ts'
import type { Observer } from './observer.ts'
import { isLocal, nodesOf } from './queries.ts'
import type { Recorder } from './recorder.ts'

const FOLDER = 'discovery'
export const FILE = `${FOLDER}/last-known-answers`
/** How long the start and the shutdown wait for the disk. */
const DEADLINE_MS: Millis = 2_000
/** A change is written after at most this long, if the last write was long enough ago. */
const TICK_MS: Millis = 1_000
/** The pause after a write, and the interval at which views are asked for their changes. */
export const WRITE_GAP_MS: Millis = 10_000
/** A large file gets a longer pause, unless something was deleted. A revocation is written without one. */
const BYTES_PER_MS = 100
/** Without a change, the file is rewritten when it overstates an age by this part of `max_age`. */
const AGE_STEP = 1 / 24
/** The size of a saved answer, besides its key and reply. */
const ENTRY_BYTES = 184

export interface AnswerFileDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler'>
  disk: Pick<Disk, 'readFile' | 'writeFile' | 'removeFile' | 'listFiles'>
  datacenter: string
  recorder: Pick<Recorder, 'answers' | 'grants' | 'config' | 'applyDeletions'>
  observer: Pick<Observer, 'since' | 'remember' | 'revision'>
  /** Has the views report their results. */
  collectViews(): void
  log: Log
}

export class AnswerFile {
  readonly #deps: AnswerFileDeps
  #cancelTicks: Cancel | undefined
  #saving: Promise<void> | undefined
  #isOn: boolean | undefined
  #hasFailed = false
  #last = { at: Number.NEGATIVE_INFINITY, bytes: 0, deletions: 0, revocations: 0 }
  #isCut = false
  #checked = { at: 0, revisions: -1 }
  #written = { revision: 0, departures: '{}' }

  constructor(deps: AnswerFileDeps) {
    this.#deps = deps
  }

  /**
   * Call before the listeners open. A file that is read too late is ignored: lookups may have outdated it.
   * @param handed the result of the previous program's `handOver`, which replaces the file
   */
  async load(handed?: Uint8Array): Promise<void> {
    const { host, disk, recorder, log } = this.#deps
    if (handed === undefined ? !this.#isWanted() : !recorder.config.enabled) return
    try {
      const reading = handed === undefined ? disk.readFile(FILE) : Promise.resolve(handed)
      if (!(await settledWithin(host, DEADLINE_MS, reading))) throw new Error('the disk does not respond')
      const file = await reading
      if (file !== undefined) await host.scheduler.run(this.#restore(file), undefined, 'background')
      // The file may be older.
      if (handed !== undefined) this.#written.revision = -1
    } catch (error) {
      log.warn('ignoring the file of last known answers', { file: FILE, error: messageOf(error) })
    }
  }

  /** The file's content for a restart in place, also if the file is disabled or cannot be written. */
  handOver(): Uint8Array {
    const answers = this.#collect()
    return drain(this.#encode(answers, drain(this.#departures(answers))))
  }

  /** Applies the settings. A file that is no longer maintained is removed, since it would miss revocations. */
  configure(): void {
    const { host, disk } = this.#deps
    const isOn = this.#isWanted()
    if (isOn === this.#isOn) return
    this.#isOn = isOn
    this.#cancelTicks?.()
    this.#cancelTicks = isOn ? every(host, TICK_MS, () => this.#tick()) : undefined
    if (isOn) return
    this.#written.revision = -1
    this.#enqueue(async () => {
      if ((await disk.listFiles(FOLDER)).length > 0) await disk.removeFile(FILE)
    })
  }

  async stop(): Promise<void> {
    this.#cancelTicks?.()
    if (this.#isOn) this.#enqueue(() => this.#save(0))
    if (this.#saving !== undefined) await settledWithin(this.#deps.host, DEADLINE_MS, this.#saving)
    this.#isOn = false
  }

  #isWanted(): boolean {
    const { enabled, persist } = this.#deps.recorder.config
    return enabled && persist
  }

  #revision(): number {
    const { answers, grants } = this.#deps.recorder
    return answers.revision + grants.revision
  }

  #tick(): void {
    const { host, recorder, observer } = this.#deps
    const [at, last] = [host.now(), this.#last]
    const isUrgent = recorder.answers.revocations !== last.revocations
    if (this.#saving !== undefined || (!isUrgent && at < last.at + WRITE_GAP_MS)) return
    recorder.applyDeletions()
    if (!isUrgent && recorder.answers.deletions === last.deletions && at < last.at + last.bytes / BYTES_PER_MS) return
    const revisions = this.#revision() + observer.revision
    if (revisions === this.#checked.revisions && at - this.#checked.at < WRITE_GAP_MS) return
    this.#checked = { at, revisions }
    this.#enqueue(() => this.#save(recorder.config.maxAgeMs * AGE_STEP))
  }

  #enqueue(task: () => Promise<void>): void {
    const saving: Promise<void> = (this.#saving ?? Promise.resolve())
      .then(task)
      .catch((error: unknown) => {
        if (!this.#hasFailed)
          this.#deps.log.warn('failed to save the last known answers, will retry', { error: messageOf(error) })
        this.#hasFailed = true
      })
      .finally(() => {
        if (this.#saving === saving) this.#saving = undefined
      })
    this.#saving = saving
  }

  /** @param ageStepMs by how much the file may overstate an age */
  async #save(ageStepMs: Millis): Promise<void> {
    const { host, disk, recorder } = this.#deps
    if (!this.#isOn) return
    const answers = this.#collect()
    const [revision, { deletions, revocations }] = [this.#revision(), recorder.answers]
    const Departures = await host.scheduler.run(this.#departures(answers), undefined, 'background')
    const departures = JSON.stringify(Departures)
    const isChanged = revision !== this.#written.revision || departures !== this.#written.departures
    if (!isChanged && !answers.some(({ freshAt, savedFreshAt }) => freshAt - savedFreshAt > ageStepMs)) return
    const file = await host.scheduler.run(this.#encode(answers, Departures), undefined, 'background')
    if (!this.#isOn) return
    this.#last = { at: host.now(), bytes: file.length, deletions, revocations }
    this.#written.revision = -1
    await disk.writeFile(FILE, file)
    this.#written = { revision, departures }
    this.#hasFailed = false
  }

  #collect(): Answer[] {
    const { recorder, collectViews } = this.#deps
    collectViews()
    recorder.applyDeletions()
    // A token that no server has resolved yet has an unknown expiry.
    return recorder.answers.all().filter(({ grant }) => grant.expires !== undefined)
  }

  *#departures(answers: readonly Answer[]): Slices<Record<string, string>> {
    const found = new Map<string, string>()
    const slice = new SliceCounter()
    for (const { query, result, freshAt } of answers) {
      const seen = this.#deps.observer.since(freshAt)
      for (const [node, hadAgent] of isLocal(query, result) ? nodesOf(query.method, result) : []) {
        const departure = seen.departureOf(node, hadAgent)
        if (departure !== undefined) found.set(node, departure)
        if (slice.full(0.25)) yield
      }
    }
    return Object.fromEntries(found)
  }

  *#encode(answers: readonly Answer[], Departures: Saved['Departures']): Slices<Uint8Array> {
    const { host, datacenter: Datacenter, log } = this.#deps
    // Ages are taken later than this, so they stay upper bounds.
    const SavedAt = Math.floor(host.date())
    const Answers: SavedAnswer[] = []
    const slice = new SliceCounter()
    let bytes = 0
    for (const answer of answers) {
      const { key, grant, query, result, ageMs, isContradicted: IsContradicted } = answer
      answer.savedFreshAt = answer.freshAt
      const Reply = yield* encodeResult(query.method, result)
      if (slice.full(4 + Reply.length / 128)) yield
      const size = ENTRY_BYTES + key.length + Reply.length
      if (bytes + size > ANSWER_FILE_BYTES_MAX) {
        if (!this.#isCut) log.warn('not all last known answers fit in their file', { max: ANSWER_FILE_BYTES_MAX })
        this.#isCut = true
        continue
      }
      bytes += size
      Answers.push({
        Token: grant.digest,
        Expires: Number.isFinite(grant.expires) ? Math.floor(grant.expires!) : 0,
        DataID: grant.dataId,
        Method: query.method,
        Datacenter: query.datacenter,
        IsRemote: query.isRemote,
        Subject: query.subject,
        Variant: query.variant,
        AgeMs: Math.ceil(ageMs),
        IsContradicted,
        IsShuffled: answer.shuffles > 0,
        Reply,
      })
    }
    return yield* encodeFile({ SavedAt, Datacenter, Departures, Answers })
  }

  *#restore(file: Uint8Array): Slices<void> {
    const { host, datacenter, recorder, observer } = this.#deps
    const { SavedAt, Datacenter, Departures, Answers } = yield* decodeFile(file)
    if (Datacenter !== datacenter) throw new Error('it belongs to another datacenter')
    if (host.date() < SavedAt) throw new Error('the clock has been set back, so their age is unknown')
    const slice = new SliceCounter()
    for (const saved of Answers ?? []) {
      const { Method: method, Reply } = saved
      if (!mayHaveAnswer(method) || Reply === null) continue
      const result: Result = yield* decodeResult(method, Reply)
      if (slice.full(4 + Reply.length / 128)) yield
      const [freshDate, expires] = [SavedAt - saved.AgeMs, saved.Expires || Number.POSITIVE_INFINITY]
      const ageMs = host.date() - freshDate
      if (ageMs > recorder.config.maxAgeMs || host.date() >= expires) continue
      const { Datacenter: datacenter, IsRemote: isRemote, Subject: subject, Variant: variant } = saved
      const grant = recorder.grants.restore(saved.Token, expires, saved.DataID)
      const answer = recorder.answers.put(
        grant,
        { method, datacenter, isRemote, subject, variant },
        result,
        host.now() - ageMs,
      )
      if (answer === undefined) continue
      answer.savedFreshAt = answer.freshAt
      answer.isContradicted = saved.IsContradicted
      answer.shuffles = Number(saved.IsShuffled)
    }
    for (const [node, departure] of Object.entries(Departures ?? {}))
      observer.remember(node, departure === 'left' ? 'left' : 'failed')
    this.#written = { revision: this.#revision(), departures: JSON.stringify(Departures ?? {}) }
  }
}
