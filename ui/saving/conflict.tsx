/** Explains a conflict between a draft and the stored object, with diffs, and offers the ways to resolve it. */
import { useMemo } from 'preact/hooks'
import { Actions, Button, Notice } from '../components/kit/index.ts'
import { Diff, useChanges } from './diff.tsx'
import type { Conflict } from './state.ts'
import { useTexts } from './texts.ts'
import type { Draft } from './use-draft.ts'

interface ConflictViewProps<S, D> {
  draft: Draft<S, D>
  conflict: Conflict
  /** False if the draft is invalid, or the token may not write it. */
  maySave: boolean
  /** The form's own confirmation before a save. */
  mayProceed(): Promise<boolean>
}

export function ConflictView<S, D>({ draft, conflict, maySave, mayProceed }: ConflictViewProps<S, D>) {
  const texts = useTexts()
  const { kind, opened, theirs, mine } = conflict
  const { isNew, fromText } = draft.subject
  const changes = useChanges()
  const merged = useMemo(() => {
    const text = kind === 'changed' && fromText ? changes?.merge(opened, theirs, mine) : undefined
    try {
      return text === undefined ? undefined : fromText!(text)
    } catch {
      return undefined
    }
  }, [changes, kind, opened, theirs, mine])
  const overwrite = async () => {
    if (!(await mayProceed())) return
    draft.rebase(draft.value!)
    await draft.save()
  }
  return (
    <section class="conflict stack" aria-label={texts.conflict} tabIndex={-1}>
      <Notice tone="critical" title={texts.conflicts[kind]}>
        {isNew ? texts.chooseAnother : texts.kept}
      </Notice>
      {kind !== 'deleted' && (
        <div class={kind === 'created' ? undefined : 'columns'}>
          {kind !== 'created' && <Comparison title={texts.theirChanges} before={opened} after={theirs} />}
          <Comparison title={texts.overwriting} before={theirs} after={mine} />
        </div>
      )}
      {!isNew && (
        <Actions>
          {merged !== undefined && (
            <Button kind="primary" onClick={() => draft.rebase(merged)}>
              {texts.merge}
            </Button>
          )}
          <Button onClick={draft.discard}>{texts.discardMine}</Button>
          <Button
            kind={kind === 'deleted' ? undefined : 'danger'}
            disabled={!maySave || draft.isBusy}
            onClick={overwrite}
          >
            {kind === 'deleted' ? texts.recreate : texts.overwrite}
          </Button>
          {merged !== undefined && <span class="quiet small">{texts.mergeHelp}</span>}
        </Actions>
      )}
    </section>
  )
}

function Comparison({ title, before, after }: { title: string; before: string; after: string }) {
  return (
    <div class="conflict-side">
      <h2>{title}</h2>
      <Diff label={title} before={before} after={after} />
    </div>
  )
}
