/** A token's own fields, apart from its grants. */
import { parseGoDuration } from '../../../src/base/go/duration.ts'
import { Checkbox, TextField } from '../../components/kit/index.ts'
import type { Fields } from './document-form.tsx'
import type { GrantsDocument } from './documents.ts'
import { useTexts } from './texts.ts'

const TTL_NANOS_MIN = 60e9

export const isValidTtl = (text = ''): boolean => text === '' || (parseGoDuration(text) ?? 0) >= TTL_NANOS_MIN

export function TokenFields({ value, set, disabled, isNew }: Fields<GrantsDocument> & { isNew: boolean }) {
  const texts = useTexts()
  const { Description = '', Local = false, ExpirationTTL = '' } = value
  return (
    <>
      <TextField
        label={texts.description}
        value={Description}
        readOnly={disabled}
        onChange={(text) => set({ Description: text })}
      />
      {isNew && (
        <>
          <TextField
            label={texts.ttl}
            help={texts.ttlHelp}
            error={isValidTtl(ExpirationTTL) ? undefined : texts.ttlInvalid}
            placeholder={texts.never}
            value={ExpirationTTL}
            readOnly={disabled}
            onChange={(text) => set({ ExpirationTTL: text })}
          />
          <Checkbox
            label={texts.localToken}
            help={texts.localHelp}
            checked={Local}
            disabled={disabled}
            onChange={(checked) => set({ Local: checked })}
          />
        </>
      )}
    </>
  )
}
