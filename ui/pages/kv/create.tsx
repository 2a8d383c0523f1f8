/** The form for a new key or folder. It never overwrites an existing one. */
import type { KVPair } from '../../../src/api/index.ts'
import { Button, Notice, PageHeader, TextField, useCommonTexts } from '../../components/kit/index.ts'
import { usePermissionState } from '../../permissions.ts'
import { navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { linkToCreate, linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { CopyNotice, useReplications } from './copies.tsx'
import { draftOf, type KeyDraft, textOf } from './draft.ts'
import { crumbsOf, type KvProps } from './frame.tsx'
import { isInvalid, KeyFields, saveDraft } from './key-form.tsx'
import { useHistoryState } from './requests.ts'
import { useTexts } from './texts.ts'

type NewKey = KeyDraft & { name: string }

export function CreatePage({ datacenter, name: folder }: KvProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const history = useHistoryState(datacenter, folder).value
  // A folder has no value, even if one was typed before the slash.
  const effective = (draft: NewKey) => (draft.name.endsWith('/') ? draftOf(null) : draft)
  const draft = useDraft<KVPair, NewKey>({
    id: folder,
    isNew: true,
    draftOf: (pair) => ({ ...draftOf(pair), name: pair?.Key.slice(folder.length) ?? '' }),
    textOf: (value) => `${folder}${value.name}\n\n${textOf(effective(value))}`,
    read: async ({ name }) => (await kvAgent(datacenter).kv.get(folder + name)).value,
    write: (value) => saveDraft(datacenter, folder + value.name, effective(value), null),
    onSaved: (_, { name }) => navigate(linkToKey(datacenter, folder + name), { saved: true }),
  })
  const value = draft.value!
  const hasSlash = value.name.startsWith('/')
  const isDenied = usePermissionState(datacenter, 'key', 'write', folder) === false
  const copy = useReplications(datacenter).copyOf(folder + value.name)
  return (
    <>
      <PageHeader title={texts.newKey} crumbs={crumbsOf(datacenter, `${folder}new`)} />
      {isDenied && <Notice tone="warning">{texts.mayNotWriteFolder}</Notice>}
      <CopyNotice datacenter={datacenter} replication={copy} linkIn={(other) => linkToCreate(other, folder)} />
      <DraftForm
        draft={draft}
        mayWrite
        invalid={value.name === '' || hasSlash || copy !== undefined || isInvalid(effective(value))}
        saveLabel={common.create}
        actions={<Button href={linkToKey(datacenter, folder)}>{common.cancel}</Button>}
      >
        {() => (
          <>
            <TextField
              label={texts.keyOrFolder}
              trims
              help={texts.keyOrFolderHelp(folder)}
              error={hasSlash ? texts.leadingSlash : undefined}
              mono
              autofocus
              value={value.name}
              onChange={(name) => draft.edit({ ...value, name })}
            />
            {!value.name.endsWith('/') && (
              <KeyFields
                name={value.name}
                draft={value}
                expires={false}
                mayExpire={history?.kind !== 'unsupported'}
                readOnly={false}
                onEdit={(changes) => draft.edit({ ...value, ...changes })}
              />
            )}
          </>
        )}
      </DraftForm>
    </>
  )
}
