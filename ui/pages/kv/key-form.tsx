/** The fields of a key: value, flags and expiry. */
import { useState } from 'preact/hooks'
import type { KVPair } from '../../../src/api/index.ts'
import { Editor } from '../../components/editor.tsx'
import { Notice, SelectField, TextField } from '../../components/kit/index.ts'
import { bytesOf, type Language, languageOf } from '../../values.ts'
import { kvAgent } from './agent.ts'
import { invalidFields, type KeyDraft, parseDurationMs, parseFlags } from './draft.ts'
import { agentClock } from './requests.ts'
import { useTexts } from './texts.ts'
import { timeLeft, writeKey } from './trees.ts'

/** @returns false if `base` is no longer the stored version */
export async function saveDraft(datacenter: string, Key: string, draft: KeyDraft, base: KVPair | null) {
  const consul = kvAgent(datacenter)
  let expireAfter: string | undefined
  if (draft.expiry === 'after') expireAfter = `${parseDurationMs(draft.after)}ms`
  else if (draft.expiry === 'keep' && base?.ExpiresAt) expireAfter = timeLeft(base.ExpiresAt, await agentClock())
  return writeKey(consul, { Key, Value: bytesOf(draft), Flags: parseFlags(draft.flags)!, expireAfter }, base)
}

export const isInvalid = (draft: KeyDraft | undefined): boolean =>
  draft !== undefined && Object.values(invalidFields(draft)).includes(true)

interface KeyFieldsProps {
  name: string
  draft: KeyDraft
  /** The stored key has an expiry. */
  expires: boolean
  /** The servers support expiry. */
  mayExpire: boolean
  readOnly: boolean
  onEdit(changes: Partial<KeyDraft>): void
}

export function KeyFields({ name, draft, expires, mayExpire, readOnly, onEdit }: KeyFieldsProps) {
  const texts = useTexts()
  const [language, setLanguage] = useState<Language>()
  const invalid = invalidFields(draft)
  const expiries = [
    { value: 'keep', label: expires ? texts.keepExpiry : texts.never },
    ...(expires || draft.expiry === 'never' ? [{ value: 'never', label: texts.removeExpiry } as const] : []),
    { value: 'after', label: texts.afterDuration },
  ] as const
  return (
    <>
      {draft.binary && (
        <Notice tone={invalid.value ? 'critical' : 'info'}>{invalid.value ? texts.badBase64 : texts.inBase64}</Notice>
      )}
      <Editor
        label={texts.value}
        text={draft.text}
        language={draft.binary ? 'text' : (language ?? languageOf(name, draft.text))}
        readOnly={readOnly}
        keepsBom
        onText={(text) => onEdit({ text })}
        onLanguage={draft.binary ? undefined : setLanguage}
      />
      <div class="form-row">
        <TextField
          label={texts.flags}
          help={texts.flagsHelp}
          error={invalid.flags ? texts.badFlags : undefined}
          mono
          readOnly={readOnly}
          value={draft.flags}
          onChange={(flags) => onEdit({ flags })}
        />
        {!readOnly && (mayExpire || expires) && (
          <SelectField
            label={texts.expiry}
            value={draft.expiry}
            options={expiries}
            onChange={(expiry) => onEdit({ expiry, after: draft.after || '1h' })}
          />
        )}
        {draft.expiry === 'after' && (
          <TextField
            label={texts.duration}
            help={texts.durationHelp}
            error={invalid.after ? texts.durationHelp : undefined}
            mono
            value={draft.after}
            onChange={(after) => onEdit({ after })}
          />
        )}
      </div>
    </>
  )
}
