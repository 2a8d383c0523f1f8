/**
 * The state of an editor, as a pure reducer. A draft is always based on the version that the user saw when they began
 * to edit, and is only written on condition that this version is still the stored one.
 *
 * `S` is the stored object, where null means that it does not exist. `D` is the draft: a form's values, or a text.
 */

export interface Shape<S, D> {
  /** @param stored null for the draft of a new object */
  draftOf(stored: S | null): D
  /** Decides whether two drafts differ, and is shown in diffs. It must cover all that a write takes from the draft. */
  textOf(draft: D): string
  /** Changes with every write. By default the `ModifyIndex`. */
  versionOf?(stored: S): number | string
  /** A token that may not read the object gets an error, so a missing one has been deleted. */
  isNeverHidden?: boolean
}

export type Failure =
  /** The request failed. With `isUncertain` there was no clear response, so the write may have been applied. */
  | { kind: 'error'; error: unknown; isUncertain: boolean }
  /** The condition of a write failed, but reading the object shows no conflict. */
  | { kind: 'refused' }
  /** The object changed after the user asked to delete it. */
  | { kind: 'not-deleted' }

export interface State<S, D> {
  /** The version that the draft is based on. Undefined until it has been read. */
  base: S | null | undefined
  /** The version that was read last. */
  latest: S | null | undefined
  /** Undefined without edits; the editor then follows the stored object. */
  draft: D | undefined
  /** A write whose result has not been read back yet. Unless it `isWritten`, it may or may not have been applied. */
  sent: { draft: D; isWritten: boolean } | undefined
  /** A write or deletion is in flight. */
  isBusy: boolean
  /** The last write succeeded, and nothing has been edited since. */
  isSaved: boolean
  failure: Failure | undefined
  /** The token in use has not read the object. The versions and the draft are kept for one that can, but not shown. */
  isWithheld?: boolean
}

export type Event<S, D> =
  | { kind: 'read'; stored: S | null }
  | { kind: 'edit'; draft: D }
  /** A write of `draft` begins, or without one a deletion. */
  | { kind: 'begin'; draft?: D }
  /** @param stored the written version, if the response has it */
  | { kind: 'written'; stored?: S }
  | { kind: 'failed'; failure: Failure | undefined }
  | { kind: 'end' }
  /** The user has seen the conflict, and continues with this draft on top of the version that it showed. */
  | { kind: 'rebase'; draft: D; seen: S | null | undefined }
  | { kind: 'discard' }
  /** The token changed or was refused: forget what has been read, or withhold it if edits are based on it. */
  | { kind: 'forget' }

export interface Conflict {
  /** `created`: it did not exist when the editor was opened. `recreated`: it was deleted and created again. */
  kind: 'changed' | 'deleted' | 'recreated' | 'created'
  /** The texts of the opened version, the stored one and the draft. Empty for an object that does not exist. */
  opened: string
  theirs: string
  mine: string
}

/** @param base null for a new object, undefined for one that is yet to be read */
export function initialState<S, D>(base: null | undefined): State<S, D> {
  return { base, latest: base, draft: undefined, sent: undefined, isBusy: false, isSaved: false, failure: undefined }
}

export function step<S, D>(shape: Shape<S, D>, state: State<S, D>, event: Event<S, D>): State<S, D> {
  switch (event.kind) {
    case 'read':
      return (state.isWithheld ? afterWithheldRead : afterRead)(shape, state, event.stored)
    case 'edit':
      if (state.base === undefined || state.isWithheld) return state
      return reconciled(shape, { ...state, draft: event.draft, isSaved: false })
    case 'begin': {
      const sent = event.draft === undefined ? state.sent : { draft: event.draft, isWritten: false }
      return { ...state, draft: event.draft ?? state.draft, sent, isBusy: true, isSaved: false, failure: undefined }
    }
    case 'written': {
      const written = { ...state, sent: { draft: state.sent!.draft, isWritten: true } }
      if (event.stored !== undefined) return confirmed(shape, written, event.stored)
      return { ...written, isSaved: !isDirty(shape, written) }
    }
    case 'failed': {
      const mayBeWritten = state.sent?.isWritten || (event.failure?.kind === 'error' && event.failure.isUncertain)
      return reconciled(shape, { ...state, sent: mayBeWritten ? state.sent : undefined, failure: event.failure })
    }
    case 'end':
      return { ...state, isBusy: false }
    case 'rebase':
      return { ...state, base: event.seen, draft: event.draft, sent: undefined, failure: undefined }
    case 'discard':
      if (state.isBusy) return state
      if (state.isWithheld) return initialState(undefined)
      return { ...initialState<S, D>(undefined), base: state.latest, latest: state.latest }
    case 'forget':
      if (!state.isBusy && !isDirty(shape, state)) return initialState(undefined)
      return { ...state, latest: state.base, isWithheld: true }
  }
}

function afterWithheldRead<S, D>(shape: Shape<S, D>, state: State<S, D>, stored: S | null): State<S, D> {
  if (!isDirty(shape, state))
    return afterRead(shape, { ...initialState<S, D>(undefined), isBusy: state.isBusy }, stored)
  // ACLs hide some objects by reporting them as missing.
  if (stored === null && state.base !== null && !shape.isNeverHidden) return { ...state, latest: null }
  return afterRead(shape, { ...state, isWithheld: false }, stored)
}

function afterRead<S, D>(shape: Shape<S, D>, state: State<S, D>, stored: S | null): State<S, D> {
  const { sent } = state
  if (sent === undefined) return reconciled(shape, { ...state, latest: stored })
  const isAsSent = stored !== null && storedText(shape, stored) === shape.textOf(sent.draft)
  // If the server has normalized the object, or another write has followed, the result differs from what was sent.
  // That matters only if the user has typed on: their edits then conflict with it.
  if (isAsSent || (sent.isWritten && !isDirty(shape, state))) return confirmed(shape, state, stored)
  if (sent.isWritten) return { ...state, latest: stored, sent: undefined }
  // An uncertain write can still be applied, as long as its condition holds.
  const isPossible = isSameVersion(shape, stored, state.base)
  return reconciled(shape, { ...state, latest: stored, sent: isPossible ? sent : undefined })
}

/** The write has become `stored`. Edits that were made while it was in flight are kept, and based on it. */
function confirmed<S, D>(shape: Shape<S, D>, state: State<S, D>, stored: S | null): State<S, D> {
  const hasEdits = state.draft !== undefined && shape.textOf(state.draft) !== shape.textOf(state.sent!.draft)
  const draft = hasEdits ? state.draft : undefined
  return { ...state, base: stored, latest: stored, draft, sent: undefined, isSaved: !hasEdits, failure: undefined }
}

/** Moves the base to the latest version where that can lose nothing. */
function reconciled<S, D>(shape: Shape<S, D>, state: State<S, D>): State<S, D> {
  const { base, latest, draft } = state
  if (latest === undefined || state.sent !== undefined) return state
  if (base === undefined || isSameVersion(shape, base, latest)) return { ...state, base: latest }
  if (draft === undefined || !(state.isBusy || isDirty(shape, state)))
    return { ...state, base: latest, draft: undefined, isSaved: false }
  if (latest === null) return state
  const theirs = storedText(shape, latest)
  // Someone else has made the same edit.
  if (theirs === shape.textOf(draft)) return { ...state, base: latest, draft: undefined }
  // The write changed nothing that the editor shows: for example, it renewed a key's expiry.
  if (base !== null && !isRecreated(base, latest) && theirs === storedText(shape, base))
    return { ...state, base: latest }
  return state
}

/** What the editor shows. Undefined until the object has been read. */
export function valueIn<S, D>(shape: Shape<S, D>, { base, draft, isWithheld }: State<S, D>): D | undefined {
  if (isWithheld) return undefined
  return draft ?? (base === undefined ? undefined : shape.draftOf(base))
}

/** Whether leaving would lose edits. */
export function isDirty<S, D>(shape: Shape<S, D>, { base, draft, sent }: State<S, D>): boolean {
  if (draft === undefined || base === undefined) return false
  return shape.textOf(draft) !== shape.textOf(sent?.isWritten ? sent.draft : shape.draftOf(base))
}

export function conflictIn<S, D>(shape: Shape<S, D>, state: State<S, D>): Conflict | undefined {
  const { base, latest, draft } = state
  if (state.isWithheld || base === undefined || latest === undefined || draft === undefined) return undefined
  if (state.sent !== undefined || isSameVersion(shape, base, latest)) return undefined
  const texts = { opened: storedText(shape, base), theirs: storedText(shape, latest), mine: shape.textOf(draft) }
  if (base === null) return { kind: 'created', ...texts }
  if (latest === null) return { kind: 'deleted', ...texts }
  return { kind: isRecreated(base, latest) ? 'recreated' : 'changed', ...texts }
}

export function isSameVersion<S, D>(shape: Shape<S, D>, a: S | null | undefined, b: S | null | undefined): boolean {
  if (a === null || a === undefined || b === null || b === undefined) return a === b
  // Without a version, the content stands in for it.
  const versionOf = (stored: S) =>
    shape.versionOf?.(stored) ?? (stored as Indexed).ModifyIndex ?? storedText(shape, stored)
  return versionOf(a) === versionOf(b) && !isRecreated(a, b)
}

interface Indexed {
  CreateIndex?: number
  ModifyIndex?: number
}

function isRecreated<S>(a: S, b: S): boolean {
  return (a as Indexed).CreateIndex !== (b as Indexed).CreateIndex
}

function storedText<S, D>(shape: Shape<S, D>, stored: S | null): string {
  return stored === null ? '' : shape.textOf(shape.draftOf(stored))
}
