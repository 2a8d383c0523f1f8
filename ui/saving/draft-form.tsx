/** The frame of every editor: the states of reading, a conflict, the buttons, and the warning before leaving. */
import { FileQuestionMark } from 'lucide-preact'
import type { ComponentChildren, RefObject } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { isForbidden, reasonOf } from '../agent.ts'
import {
  Actions,
  Button,
  type Confirmation,
  confirm,
  Empty,
  Forbidden,
  Loading,
  Notice,
  useCommonTexts,
} from '../components/kit/index.ts'
import { useUnsaved } from '../router.ts'
import { ConflictView } from './conflict.tsx'
import { isUnclear } from './controller.ts'
import { useTexts } from './texts.ts'
import type { Draft } from './use-draft.ts'

interface DraftFormProps<S, D> {
  draft: Draft<S, D>
  /** Without it there are no buttons, unless the user has already made edits. */
  mayWrite: boolean
  /** Shows the Delete button even without `mayWrite`. */
  mayDelete?: boolean | undefined
  /** Disables saving. */
  invalid?: boolean | undefined
  /** With it and the draft's `remove`, there is a Delete button. */
  deleteQuestion?: string | Confirmation | undefined
  /** Replaces "Save". */
  saveLabel?: string | undefined
  /** Runs before each save, for example to ask for confirmation. @returns whether to save */
  beforeSave?(value: D): Promise<boolean> | boolean
  /** Shown if the object does not exist. `form` shows the form, which then creates it. */
  missing?: ComponentChildren | 'form'
  /** More buttons, after Save. */
  actions?: ComponentChildren
  children(value: D): ComponentChildren
}

export function DraftForm<S, D>(props: DraftFormProps<S, D>) {
  const { draft, mayWrite, invalid, deleteQuestion, missing } = props
  const { value, base, conflict, isDirty, isBusy, readError, subject } = draft
  const common = useCommonTexts()
  const texts = useTexts()
  const form = useRef<HTMLFormElement>(null)
  useUnsaved(isDirty ? common.unsaved : undefined)
  useSaveKey(form)

  // A conflict that arrives while the user types must not take the focus. One that stops a save does.
  const [stopped, setStopped] = useState(0)
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>('.conflict')?.focus(), [stopped])

  const readFailure = readError !== undefined && (
    <Notice
      tone="critical"
      title={common.failed}
      actions={
        <Button small onClick={draft.refresh}>
          {texts.retry}
        </Button>
      }
    >
      {reasonOf(readError)}
    </Notice>
  )
  if (value === undefined) {
    const reason = isForbidden(readError) ? <Forbidden reason={reasonOf(readError)} /> : readFailure
    if (!draft.isWithheld) return reason || <Loading />
    const discard = (
      <Button small disabled={isBusy} onClick={draft.discard}>
        {texts.discard}
      </Button>
    )
    return (
      <>
        <Notice title={texts.withheld} actions={discard}>
          {texts.withheldHelp}
        </Notice>
        {reason}
      </>
    )
  }
  if (base === null && !subject.isNew && !isDirty && !isBusy && missing !== 'form') {
    if (missing !== undefined) return <>{missing}</>
    return (
      <Empty icon={FileQuestionMark} title={common.missing}>
        {common.missingHelp}
      </Empty>
    )
  }

  const maySave = mayWrite && !invalid && (isDirty || base === null)
  const mayProceed = async () => (await props.beforeSave?.(value)) ?? true
  const submit = async (event: Event) => {
    event.preventDefault()
    if (!maySave || isBusy) return
    const isStopped = conflict !== undefined && !subject.isNew
    if (!isStopped && props.beforeSave && !(await mayProceed())) return
    if (!(await draft.save())) setStopped((count) => count + 1)
  }
  const remove = async () => {
    const asked = typeof deleteQuestion === 'string' ? { title: deleteQuestion } : deleteQuestion!
    if (await confirm({ body: common.irreversible, action: common.delete, danger: true, ...asked }))
      await draft.remove(base!)
  }
  const isEditable = mayWrite || isDirty
  const mayDelete =
    (mayWrite || props.mayDelete) && base !== null && deleteQuestion !== undefined && subject.remove !== undefined
  return (
    <form class="form draft-form" ref={form} onSubmit={submit}>
      {!subject.isNew && draft.failure?.kind !== 'error' && readFailure}
      {conflict && (
        <ConflictView draft={draft} conflict={conflict} maySave={mayWrite && !invalid} mayProceed={mayProceed} />
      )}
      {props.children(value)}
      <FailureNotice draft={draft} />
      {(isEditable || mayDelete) && (
        <Actions
          end={
            mayDelete && (
              <Button kind="danger" disabled={isBusy} onClick={remove}>
                {common.delete}
              </Button>
            )
          }
        >
          {isEditable && (
            <Button type="submit" kind="primary" disabled={!maySave} busy={isBusy}>
              {props.saveLabel ?? common.save}
            </Button>
          )}
          {isDirty && !subject.isNew && (
            <Button disabled={isBusy} onClick={draft.discard}>
              {texts.discard}
            </Button>
          )}
          {props.actions}
          <span class="quiet" role="status">
            {isBusy ? texts.saving : draft.isSaved && common.saved}
          </span>
        </Actions>
      )}
    </form>
  )
}

/** Ctrl+S also works while the focus is outside the form, as it is after a button such as Merge has disappeared. */
function useSaveKey(form: RefObject<HTMLFormElement | null>): void {
  useLayoutEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (event.key !== 's' || !(event.ctrlKey || event.metaKey)) return
      const scope = document.querySelector('dialog[open]') ?? document
      const meant = document.activeElement?.closest('form') ?? scope.querySelector<HTMLFormElement>('.draft-form')
      if (meant === null || meant !== form.current) return
      event.preventDefault()
      meant.requestSubmit()
    }
    document.addEventListener('keydown', onKeyDown)
    return () => document.removeEventListener('keydown', onKeyDown)
  }, [])
}

function FailureNotice<S, D>({ draft: { failure, subject, conflict } }: { draft: Draft<S, D> }) {
  const texts = useTexts()
  if (failure === undefined) return null
  if (failure.kind !== 'error')
    return <Notice tone="critical">{failure.kind === 'refused' ? texts.refused : texts.notDeleted}</Notice>
  return (
    <Notice tone="critical" title={texts.failed}>
      <p>{reasonOf(failure.error)}</p>
      {isUnclear(failure.error) && conflict === undefined && (
        <p>{subject.isNew ? texts.uncertainCreation : texts.uncertain}</p>
      )}
    </Notice>
  )
}
