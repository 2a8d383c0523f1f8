/**
 * Runs the reads and writes of one editor, and feeds their results to its state (state.ts). Requests run one at a
 * time, so a late response cannot replace a newer one. It knows neither the DOM nor the network.
 */
import { ApiError } from '../../src/api/index.ts'
import {
  conflictIn,
  type Event,
  type Failure,
  initialState,
  isSameVersion,
  type Shape,
  type State,
  step,
  valueIn,
} from './state.ts'

export interface Subject<S, D> extends Shape<S, D> {
  /** The editor creates an object. It then never offers to overwrite one. */
  isNew?: boolean
  /**
   * Reads the object, or returns null if it does not exist.
   * @param draft names the object if it `isNew`
   */
  read(draft: D): Promise<S | null>
  /**
   * Writes on condition that `base` is still the stored version, or that there is none if it is null.
   * @returns false if the condition failed; the stored object if the response has it
   */
  write(draft: D, base: S | null): Promise<S | boolean> | Promise<void>
  /** @returns false if `base` is no longer the stored version */
  remove?(base: S): Promise<boolean> | Promise<void>
  /** The API has no conditions, so the object is read and compared right before each write or deletion. */
  unconditional?: boolean
  /** Parses what `textOf` returns, and may throw. With it, a conflict can be merged. */
  fromText?(text: string): D
  /** @param stored null if the saved object could not be read back */
  onSaved?(stored: S | null, draft: D): void
  onRemoved?(base: S): void
}

/** How often a write is tried when its condition fails on changes that do not conflict. */
const ATTEMPTS_MAX = 3

export class Controller<S, D> {
  state: State<S, D>
  /** Why the last read failed. */
  readError: unknown
  /** Replaced at each render, so that its functions see the current props. */
  subject: Subject<S, D>
  readonly #notify: () => void
  #queue: Promise<unknown> = Promise.resolve()
  #isReadQueued = false
  /** Counts token changes, to drop what an earlier token has read. */
  #epoch = 0
  #isClosed = false

  constructor(subject: Subject<S, D>, notify: () => void) {
    this.subject = subject
    this.#notify = notify
    this.state = initialState(subject.isNew ? null : undefined)
  }

  /** Reads the object again. Calls made while a read is waiting share it. */
  refresh(): Promise<unknown> {
    if (this.#isReadQueued || this.subject.isNew) return this.#queue
    this.#isReadQueued = true
    return this.#enqueue(() => {
      this.#isReadQueued = false
      return this.#read()
    })
  }

  edit(draft: D): void {
    this.#forgetCollision()
    this.#apply({ kind: 'edit', draft })
  }

  discard(): void {
    this.#forgetCollision()
    this.#apply({ kind: 'discard' })
    if (this.state.base === undefined) void this.refresh()
  }

  /** Resolves a conflict with this draft, without saving it. @param seen the version that the conflict showed */
  rebase(draft: D, seen: S | null | undefined = this.state.latest): void {
    if (!this.state.isBusy && !this.subject.isNew) this.#apply({ kind: 'rebase', draft, seen })
  }

  tokenChanged(): void {
    this.#epoch += 1
    this.readError = undefined
    this.#forget()
    void this.refresh()
  }

  /** Requests in flight finish, but nothing is reported any more. */
  close(): void {
    this.#isClosed = true
  }

  /** Does nothing during another write or a conflict. @returns whether the draft was saved */
  async save(): Promise<boolean> {
    const draft = valueIn(this.subject, this.state)
    if (draft === undefined || this.state.isBusy) return false
    this.#forgetCollision()
    if (conflictIn(this.subject, this.state) !== undefined) return false
    // Fixed now: a read that is in flight must not move the condition to a version that the user has not seen.
    const base = this.state.base as S | null
    this.#apply({ kind: 'begin', draft })
    const isSaved = await this.#enqueue(() => this.#save(draft, base))
    this.#apply({ kind: 'end' })
    if (isSaved && !this.#isClosed) this.subject.onSaved?.(this.state.latest ?? null, draft)
    return isSaved
  }

  /** @param base the version that was shown when the user asked to delete it */
  async remove(base: S): Promise<boolean> {
    if (this.state.isBusy) return false
    this.#apply({ kind: 'begin' })
    const isRemoved = await this.#enqueue(async () => {
      let failure: Failure | undefined
      try {
        const isDone = (await this.#holds(base)) && (await this.subject.remove!(base)) !== false
        failure = isDone ? undefined : { kind: 'not-deleted' }
      } catch (error) {
        failure = failureOf(error)
      }
      if (failure === undefined) return true
      const isGone = (await this.#read()) && this.state.latest === null
      if (!isGone) this.#apply({ kind: 'failed', failure })
      return isGone
    })
    this.#apply({ kind: 'end' })
    if (!isRemoved) return false
    this.state = { ...this.state, latest: null }
    this.#apply({ kind: 'discard' })
    if (!this.#isClosed) this.subject.onRemoved?.(base)
    return true
  }

  async #save(draft: D, opened: S | null): Promise<boolean> {
    for (let attempt = 1, base = opened; ; attempt++) {
      // A read that was in flight may have settled an earlier write, and cleared `sent`.
      this.state = { ...this.state, sent: { draft, isWritten: false } }
      let result: S | boolean | undefined
      try {
        result = (await this.#holds(base, draft)) && ((await this.subject.write(draft, base)) as typeof result)
      } catch (error) {
        const failure = failureOf(error)
        this.#apply({ kind: 'failed', failure })
        // If only the response was lost, the read finds what was sent.
        await this.#read(draft)
        return this.state.failure === undefined
      }
      if (result !== false) {
        const stored = result === true ? undefined : result
        this.#apply({ kind: 'written', stored })
        if (stored === undefined) await this.#read(draft)
        return true
      }
      this.#apply({ kind: 'failed', failure: undefined })
      const isRead = await this.#read(draft)
      if (conflictIn(this.subject, this.state) !== undefined) return false
      if (isRead && this.state.draft === undefined) {
        // The stored object already equals the draft, for example through an earlier attempt whose response was lost.
        this.state = { ...this.state, isSaved: true }
        return true
      }
      if (!isRead || attempt === ATTEMPTS_MAX || isSameVersion(this.subject, base, this.state.base)) {
        this.#apply({ kind: 'failed', failure: { kind: 'refused' } })
        return false
      }
      base = this.state.base as S | null
    }
  }

  /** The draft of a new object holds only what was typed, but its conflict shows what was read. */
  #forget(): void {
    this.#forgetCollision()
    if (this.subject.isNew) this.#notify()
    else this.#apply({ kind: 'forget' })
  }

  /** A new object may have got another name, or its name may have become free. The next write finds out. */
  #forgetCollision(): void {
    if (this.subject.isNew) this.state = { ...this.state, base: null, latest: null }
  }

  /** Stands in for the condition of a write where the API has none. */
  async #holds(base: S | null, draft = this.subject.draftOf(base)): Promise<boolean> {
    return !this.subject.unconditional || isSameVersion(this.subject, await this.subject.read(draft), base)
  }

  /** @returns whether the state has the result */
  async #read(draft = valueIn(this.subject, this.state) ?? this.subject.draftOf(null)): Promise<boolean> {
    if (this.#isClosed) return false
    const epoch = this.#epoch
    try {
      const stored = await this.subject.read(draft)
      if (epoch !== this.#epoch) return false
      this.readError = undefined
      this.#apply({ kind: 'read', stored })
      return true
    } catch (error) {
      if (epoch !== this.#epoch) return false
      this.readError = error
      if (error instanceof ApiError && error.status === 403) this.#forget()
      else this.#notify()
      return false
    }
  }

  #enqueue<T>(run: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(run)
    this.#queue = result.catch(() => undefined)
    return result
  }

  #apply(event: Event<S, D>): void {
    this.state = step(this.subject, this.state, event)
    this.#notify()
  }
}

/** `fetch` rejects with a TypeError if the connection fails. A server error may be a lost leadership or a timeout. */
function failureOf(error: unknown): Failure {
  const isUncertain = error instanceof ApiError ? error.status >= 500 : error instanceof TypeError
  return { kind: 'error', error, isUncertain }
}

/** How servers report a lost leadership, a timeout or a broken connection. */
const INTERRUPTED =
  /leadership|raft|shutdown|timed out|i\/o |deadline|\bEOF\b|\bE[A-Z]{4,}\b|connection (reset|closed|lost)|broken pipe|canceled|stream|\btimeout\b|^\s*$/

/**
 * Whether to tell the user that a write may have been applied. Validation errors have the status 500 too, and only
 * their text sets them apart. The editor's state does not rely on that, and assumes the worst of every server error.
 */
export function isUnclear(error: unknown): boolean {
  if (!(error instanceof ApiError)) return error instanceof TypeError
  return error.status > 500 || (error.status === 500 && INTERRUPTED.test(error.body))
}
