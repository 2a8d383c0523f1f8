/** Form for an ACL policy: name, description and HCL rules. */
import { useState } from 'preact/hooks'
import type { AclPolicy } from '../../../src/api/index.ts'
import { ActionButton, ActionError, useAction } from '../../components/action.tsx'
import { Editor } from '../../components/editor.tsx'
import { useUnsaved } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

interface PolicyFormProps {
  value: AclPolicy
  mayWrite: boolean
  save(policy: object): Promise<unknown>
  remove?: () => Promise<unknown>
}

export function PolicyForm({ value, mayWrite, save, remove }: PolicyFormProps) {
  const texts = useTexts()
  const [draft, setDraft] = useState<Partial<AclPolicy>>({})
  const action = useAction()
  const { Name, Description, Rules } = { ...value, ...draft }
  const isChanged = Name !== value.Name || Description !== value.Description || Rules !== value.Rules
  useUnsaved(isChanged ? texts.common.unsaved : undefined)
  const field = (name: 'Name' | 'Description', label: string, text: string) => (
    <label class="field">
      <span>{label}</span>
      <input
        value={text}
        readOnly={!mayWrite}
        onInput={(event) => setDraft({ ...draft, [name]: event.currentTarget.value })}
      />
    </label>
  )
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        const { Datacenters } = value
        void action.run(() => save({ Name, Description, Rules, Datacenters })).then((ok) => ok && setDraft({}))
      }}
    >
      {field('Name', texts.common.name, Name)}
      {field('Description', texts.common.description, Description)}
      <Editor
        label={texts.acl.rules}
        text={Rules}
        language="hcl"
        readOnly={!mayWrite}
        onText={(text) => setDraft({ ...draft, Rules: text })}
      />
      <details>
        <summary>{texts.acl.example}</summary>
        <pre>{EXAMPLE}</pre>
      </details>
      {mayWrite ? (
        <div class="tools">
          <button type="submit" class="primary" disabled={!isChanged || action.busy}>
            {texts.common.save}
          </button>
          {remove === undefined ? null : (
            <ActionButton kind="danger" question={texts.common.deleteQuestion} perform={remove}>
              {texts.common.delete}
            </ActionButton>
          )}
        </div>
      ) : null}
      <ActionError action={action} />
    </form>
  )
}

const EXAMPLE = `key_prefix "app/" {
  policy = "write"
}
service "web" {
  policy = "write"
}
node_prefix "" {
  policy = "read"
}`
