/**
 * The hook by which every editor saves. It reads the object, follows it until the user edits, and then writes on
 * condition that the opened version is still the stored one (state.ts). `DraftForm` renders its states.
 */
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { useRetry } from '../components/use-request.ts'
import type { Live } from '../live.ts'
import { usePreference } from '../session.ts'
import { Controller, type Subject } from './controller.ts'
import { type Conflict, conflictIn, isDirty, type State, valueIn } from './state.ts'

export interface DraftOptions<S, D> extends Subject<S, D> {
  /** Names the object, with its datacenter. With another ID the editor starts over. */
  id: string
  /**
   * A live read of the object. It only signals that `read` should be called again: an event may be older than the
   * response to a write, and its JSON has rounded 64-bit numbers.
   */
  live?: Live<unknown>
}

export interface Draft<S, D> extends Pick<State<S, D>, 'base' | 'latest' | 'isBusy' | 'isSaved' | 'failure'> {
  /** The user's draft, or without edits that of the stored object. Undefined until it has been read. */
  value: D | undefined
  isDirty: boolean
  /** There are edits, but the token in use has not read their object. Nothing of them or of it is given out. */
  isWithheld: boolean
  conflict: Conflict | undefined
  readError: unknown
  subject: Subject<S, D>
  edit(draft: D): void
  discard(): void
  /** Resolves the conflict of this render with this draft, without saving it. A later change conflicts again. */
  rebase(draft: D): void
  /** @returns whether it was saved; errors are in `failure` */
  save(): Promise<boolean>
  /** Does not ask for confirmation. @param base the version that the user has agreed to delete */
  remove(base: S): Promise<boolean>
  refresh(): void
}

export function useDraft<S, D>(options: DraftOptions<S, D>): Draft<S, D> {
  const [, rerender] = useState({})
  const controller = useMemo(() => new Controller<S, D>(options, () => rerender({})), [options.id])
  controller.subject = options
  useLayoutEffect(() => () => controller.close(), [controller])

  const token = usePreference('token')
  const lastToken = useRef(token)
  useLayoutEffect(() => {
    if (lastToken.current !== token) controller.tokenChanged()
    lastToken.current = token
  }, [token])

  const { value, missing, failure } = options.live ?? {}
  useLayoutEffect(() => void controller.refresh(), [controller, value, missing, failure])
  useRetry(controller.readError, () => controller.refresh())

  const { state } = controller
  const derived = useMemo(
    () => ({ value: valueIn(options, state), isDirty: isDirty(options, state), conflict: conflictIn(options, state) }),
    [state],
  )
  const { isBusy, isSaved, isWithheld = false } = state
  const [base, latest] = isWithheld ? [] : [state.base, state.latest]
  return {
    ...derived,
    base,
    latest,
    isBusy,
    isSaved,
    isWithheld: isWithheld && derived.isDirty,
    failure: state.failure,
    readError: controller.readError,
    subject: options,
    edit: (draft) => controller.edit(draft),
    discard: () => controller.discard(),
    rebase: (draft) => controller.rebase(draft, latest),
    save: () => controller.save(),
    remove: (stored) => controller.remove(stored),
    refresh: () => void controller.refresh(),
  }
}
