/** A JSON editor for API objects, which makes every field editable. */
import { useState } from 'preact/hooks'
import { useUnsaved } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import { syntaxError } from '../values.ts'
import { ActionButton, ActionError, useAction } from './action.tsx'
import { Editor } from './editor.tsx'

interface DocumentProps {
  label: string
  /** The stored value, or a template for a new object. */
  value: object
  mayWrite: boolean
  save(value: never): Promise<unknown>
  /** Absent for a new object. */
  remove?: () => Promise<unknown>
  /** Additional server-managed fields to hide. */
  hide?: readonly string[]
}

const SERVER_FIELDS = ['CreateIndex', 'ModifyIndex', 'Hash', 'Partition', 'Namespace']

export function Document({ label, value, mayWrite, save, remove, hide = [] }: DocumentProps) {
  const texts = useTexts()
  const stored = JSON.stringify(
    Object.fromEntries(Object.entries(value).filter(([name]) => !SERVER_FIELDS.includes(name) && !hide.includes(name))),
    null,
    2,
  )
  /** Undefined until the user types, so that the editor follows changes of the stored value. */
  const [typed, setTyped] = useState<string>()
  const [saved, setSaved] = useState(false)
  const action = useAction()
  const text = typed ?? stored
  useUnsaved(typed !== undefined && typed !== stored ? texts.common.unsaved : undefined)
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        void action
          .run(() => save(JSON.parse(text) as never))
          .then((ok) => {
            if (!ok) return
            setTyped(undefined)
            setSaved(true)
          })
      }}
    >
      <Editor
        label={label}
        text={text}
        language="json"
        readOnly={!mayWrite}
        onText={(next) => {
          setTyped(next)
          setSaved(false)
        }}
      />
      {mayWrite ? (
        <div class="tools">
          <button type="submit" class="primary" disabled={action.busy || syntaxError('json', text) !== undefined}>
            {texts.common.save}
          </button>
          {remove === undefined ? null : (
            <ActionButton kind="danger" question={texts.common.deleteQuestion} perform={remove}>
              {texts.common.delete}
            </ActionButton>
          )}
          <span class="quiet" role="status">
            {saved ? texts.kv.saved : ''}
          </span>
        </div>
      ) : null}
      <ActionError action={action} />
    </form>
  )
}
