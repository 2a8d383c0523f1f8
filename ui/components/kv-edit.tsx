/**
 * Edits a key's value. Saving uses check-and-set, and a conflicting concurrent write is shown next to the user's text.
 * The editor stays open after saving.
 */
import { useState } from 'preact/hooks'
import { agentOf } from '../agent.ts'
import { linkToKey } from '../pages/kv-links.ts'
import { navigate, type Route, useUnsaved } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import { bytesOf, languageOf, toBase64, toDisplayValue } from '../values.ts'
import { ActionError, useAction } from './action.tsx'
import { Editor } from './editor.tsx'

/** A KV entry as the API returns it. */
export interface Entry {
  /** Base64-encoded. */
  Value: string | null
  ModifyIndex: number
  LockIndex: number
  Session?: string
  Flags: number
  /** An RFC 3339 time. */
  ExpiresAt?: string
}

export function KvEdit({ route, name, entry: streamed }: { route: Route; name: string; entry: Entry }) {
  const texts = useTexts()
  /** The version that the user's edits are based on. */
  const [base, setBase] = useState(streamed)
  /** The streamed entry predates the last save while it has this index. */
  const [outdated, setOutdated] = useState(-1)
  const entry = streamed.ModifyIndex === outdated ? base : streamed
  const shown = toDisplayValue(bytesOf({ text: base.Value ?? '', binary: true }))
  const [text, setText] = useState(shown.text)
  const [saved, setSaved] = useState(false)
  const action = useAction()
  const isChanged = text !== shown.text
  const hasConflict = entry.ModifyIndex !== base.ModifyIndex && entry.Value !== base.Value
  useUnsaved(isChanged ? texts.common.unsaved : undefined)

  // Adopt a new version that does not conflict, such as the one just saved.
  if (entry.ModifyIndex !== base.ModifyIndex && !hasConflict) setBase(entry)
  else if (hasConflict && !isChanged) {
    setBase(entry)
    setText(toDisplayValue(bytesOf({ text: entry.Value ?? '', binary: true })).text)
  }

  const save = () =>
    action.run(async () => {
      const value = bytesOf({ text, binary: shown.binary })
      const isWritten = await agentOf(route.datacenter).kv.put(name, value, {
        cas: base.ModifyIndex,
        flags: BigInt(base.Flags),
      })
      if (!isWritten) throw new Error(texts.kv.overtaken)
      const savedValue = toBase64(value)
      // Read the new index now, so that editing can continue before the stream delivers it, unless someone else has
      // written since.
      const now = (await agentOf(route.datacenter).kv.get(name)).value
      const isCurrent = now !== null && toBase64(now.Value) === savedValue
      if (isCurrent) setOutdated(streamed.ModifyIndex)
      const ModifyIndex = isCurrent ? now.ModifyIndex : base.ModifyIndex
      setBase({ ...base, Value: savedValue, ModifyIndex, ExpiresAt: now?.ExpiresAt })
      setSaved(true)
    })

  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        void save()
      }}
      onKeyDown={(event) => {
        if (event.key !== 's' || !(event.ctrlKey || event.metaKey)) return
        event.preventDefault()
        if (isChanged) void save()
      }}
    >
      {hasConflict && isChanged ? (
        <section class="notice warning">
          <p role="alert">{texts.kv.overtaken}</p>
          <pre>{toDisplayValue(bytesOf({ text: entry.Value ?? '', binary: true })).text}</pre>
          <button type="button" onClick={() => setBase(entry)}>
            {texts.kv.keepMine}
          </button>{' '}
          <button
            type="button"
            onClick={() => {
              setBase(entry)
              setText(toDisplayValue(bytesOf({ text: entry.Value ?? '', binary: true })).text)
            }}
          >
            {texts.kv.takeTheirs}
          </button>
        </section>
      ) : null}
      {entry.ExpiresAt ? <p class="notice warning">{texts.kv.savingClearsExpiry(entry.ExpiresAt)}</p> : null}
      {shown.binary ? <p class="quiet">{texts.kv.inBase64}</p> : null}
      <Editor
        label={texts.kv.value}
        text={text}
        language={shown.binary ? 'text' : languageOf(name, text)}
        onText={(next) => {
          setText(next)
          setSaved(false)
        }}
      />
      <div class="tools">
        <button type="submit" class="primary" disabled={action.busy || !(isChanged || base.ModifyIndex === 0)}>
          {texts.common.save}
        </button>
        <button type="button" onClick={() => navigate(linkToKey(route.datacenter, name))}>
          {texts.common.close}
        </button>
        <span class="quiet" role="status">
          {saved && !isChanged ? texts.kv.saved : ''}
        </span>
      </div>
      <ActionError action={action} />
    </form>
  )
}
